//go:build caskzfs && !zfsassertions

package dmu_test

const shippedZFS = true
