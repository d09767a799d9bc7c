package main

import (
	"flag"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cask-storage/cask/controllers"
)

// images has the flags that say how the pods of volumes and pools get their images.
func images(f *flag.FlagSet, i *controllers.Images) {
	f.StringVar(&i.Target, "target-image", "", "image of targets, with a tag or a digest (default <prefix>target:<tag>)")
	f.StringVar(&i.Replica, "replica-image", "", "image of replicas, with a tag or a digest (default <prefix>replica:<tag>)")
	f.StringVar(&i.IOC, "ioc-image", "", "image of IO containers, with a tag or a digest (default <prefix>ioc:<tag>)")
	f.StringVar(&i.Mover, "mover-image", "", "image of movers, with a tag or a digest (default <prefix>mover:<tag>)")
	f.StringVar(&i.CSI, "csi-image", "", "image with which drills check file systems, with a tag or a digest (default <prefix>csi:<tag>)")
	f.StringVar(&i.NFS, "nfs-image", "", "image of the NFS server of shares, with a tag or a digest (default <prefix>nfs:<tag>)")
	f.StringVar(&i.SMB, "smb-image", "", "image of the SMB server of shares, with a tag or a digest (default <prefix>smb:<tag>)")
	f.Func("image-pull-policy", "Always, IfNotPresent or Never, for the pods that the operator creates (default: Kubernetes decides)", func(text string) error {
		i.PullPolicy = corev1.PullPolicy(text)
		switch i.PullPolicy {
		case "", corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever:
			return nil
		}
		return fmt.Errorf("use Always, IfNotPresent or Never")
	})
	f.Func("image-pull-secrets", "comma-separated names of image pull Secrets for the pods that the operator creates (default none)", func(text string) error {
		i.PullSecrets = text
		return checkSecrets(text)
	})
}

func checkSecrets(names string) error {
	if names == "" {
		return nil
	}
	for name := range strings.SplitSeq(names, ",") {
		if errs := validation.IsDNS1123Subdomain(name); len(errs) > 0 {
			return fmt.Errorf("%q is not the name of a Secret: %s", name, errs[0])
		}
	}
	return nil
}
