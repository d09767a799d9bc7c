//go:build !linux

package sparse

func (File) skipHole(off int64) int64 { return off }

func (File) dropCache() error { return nil }
