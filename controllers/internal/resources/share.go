package resources

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// ServiceAccountShare is the account of a share's pod.
const ServiceAccountShare = "cask-share"

// AnnotationAccess on a share's Deployment has the hash of who may use it from outside.
const AnnotationAccess = "cask.storage/access-hash"

// ShareName names a share's Deployment, Service, PersistentVolume and claim.
func ShareName(volume string) string { return volume + "-share" }

// ExportName names the Service for machines outside the cluster.
func ExportName(volume string) string { return volume + "-export" }

// AttachmentName is the name that Kubernetes gives to the VolumeAttachment of a CSI volume ID and a node.
func AttachmentName(handle, node string) string {
	return fmt.Sprintf("csi-%x", sha256.Sum256([]byte(handle+v1alpha1.DriverName+node)))
}

// ShareService is the address that nodes mount. It does not wait for a probe, because clients
// must reclaim their locks within the server's grace period.
func (s Settings) ShareService(v *v1alpha1.Volume) *corev1.Service {
	return s.shareService(v, ShareName(v.Name), servicePort("share", v1alpha1.PortShare), servicePort("health", v1alpha1.PortHealth))
}

// ExportService has only the ports for plain NFS and SMB. It is nil unless the share is open.
func (s Settings) ExportService(v *v1alpha1.Volume) *corev1.Service {
	if !v.Spec.IsOpen() {
		return nil
	}
	svc := s.shareService(v, ExportName(v.Name))
	if len(v.Spec.NFSAllow) > 0 {
		svc.Spec.Ports = append(svc.Spec.Ports, servicePort("nfs", v1alpha1.PortNFS))
	}
	if v.Spec.SMBSecret != "" {
		svc.Spec.Ports = append(svc.Spec.Ports, servicePort("smb", v1alpha1.PortSMB))
	}
	svc.Spec.Type = cmp.Or(corev1.ServiceType(v.Spec.ShareService), corev1.ServiceTypeClusterIP)
	if svc.Spec.Type != corev1.ServiceTypeClusterIP {
		svc.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal // nfsAllow needs the client's address
	}
	return svc
}

func (s Settings) shareService(v *v1alpha1.Volume, name string, ports ...corev1.ServicePort) *corev1.Service {
	labels := VolumeLabels(v.Name, v1alpha1.RoleShare)
	return &corev1.Service{
		ObjectMeta: s.meta(v, name, labels),
		Spec:       corev1.ServiceSpec{Selector: labels, PublishNotReadyAddresses: true, Ports: ports},
	}
}

// shareDiskMeta keeps Velero away: it saves the same data through the user's claim.
func (s Settings) shareDiskMeta(v *v1alpha1.Volume) metav1.ObjectMeta {
	m := s.meta(v, ShareName(v.Name), VolumeLabels(v.Name, v1alpha1.RoleShare))
	m.Labels["velero.io/exclude-from-backup"] = "true"
	return m
}

// shareDiskSize is nominal. The node grows the file system with the volume.
func shareDiskSize() corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}
}

// SharePV gives the share's pod its volume. Its deletion deletes no data.
func (s Settings) SharePV(v *v1alpha1.Volume) *corev1.PersistentVolume {
	keys := corev1.SecretReference{Namespace: s.Namespace, Name: v1alpha1.AuthSecretName(v.Name)}
	pv := &corev1.PersistentVolume{
		ObjectMeta: s.shareDiskMeta(v),
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: v1alpha1.DriverName, VolumeHandle: v1alpha1.DiskHandle(v.Name), FSType: "xfs",
				NodeStageSecretRef: new(keys), NodePublishSecretRef: new(keys),
			}},
			Capacity:                      shareDiskSize(),
			AccessModes:                   []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			ClaimRef:                      &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: s.Namespace, Name: ShareName(v.Name)},
		},
	}
	pv.Namespace = ""
	return pv
}

// ShareClaim is the claim of SharePV.
func (s Settings) ShareClaim(v *v1alpha1.Volume) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: s.shareDiskMeta(v),
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: new(""), VolumeName: ShareName(v.Name),
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: shareDiskSize()},
		},
	}
}

// BlocksFileHandles reports whether the default seccomp profile of a node's runtime refuses
// name_to_handle_at, which NFS-Ganesha needs.
func BlocksFileHandles(n *corev1.Node) bool {
	text, isContainerd := strings.CutPrefix(n.Status.NodeInfo.ContainerRuntimeVersion, "containerd://")
	runtime, err := version.ParseGeneric(text)
	if !isContainerd || err != nil {
		return false
	}
	fixed := "1.6.22"
	if runtime.AtLeast(version.MajorMinor(1, 7)) {
		fixed = "1.7.3"
	}
	return runtime.LessThan(version.MustParseGeneric(fixed))
}

// Share is the Deployment of a share in a cluster with these nodes. The nodes that it prefers are
// not part of its hash.
func (s Settings) Share(v *v1alpha1.Volume, nodes []corev1.Node) *appsv1.Deployment {
	labels := VolumeLabels(v.Name, v1alpha1.RoleShare)
	pod := corev1.PodSpec{
		ServiceAccountName:            ServiceAccountShare,
		PriorityClassName:             s.VolumePriority,
		NodeSelector:                  selectLinux(),
		EnableServiceLinks:            new(false),
		DNSPolicy:                     corev1.DNSDefault,
		TerminationGracePeriodSeconds: new(int64(10)),
		SecurityContext: &corev1.PodSecurityContext{RunAsUser: new(int64(0)), RunAsGroup: new(int64(0)),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
		Tolerations: s.tolerations(shareTolerations()),
		Affinity:    shareAffinity(v, labels),
		Containers:  []corev1.Container{s.nfsContainer(v, nodes)},
		Volumes: []corev1.Volume{
			{Name: "share", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: ShareName(v.Name)}}},
			rootSecretVolume(authVolume, v1alpha1.AuthSecretName(v.Name)),
			memoryVolume("run-nfs"),
		},
	}
	if v.Spec.SMBSecret != "" {
		accounts := rootSecretVolume("accounts", v.Spec.SMBSecret)
		accounts.Secret.Optional = new(true) // NFS starts without it
		pod.Containers = append(pod.Containers, s.smbContainer(v))
		pod.Volumes = append(pod.Volumes, accounts, memoryVolume("run-smb"))
	}
	d := s.deployment(v, ShareName(v.Name), labels, pod)
	d.Annotations[AnnotationAccess] = hash([]any{v.Spec.NFSAllow, v.Spec.SMBSecret, v.Spec.SMBOwner})
	if v.PinnedNode() == "" {
		d.Spec.Template.Spec.Affinity.NodeAffinity = preferTarget(v)
	}
	return d
}

// shareAffinity keeps a new pod off the node of a terminating one. ReadWriteOnce would let both
// serve the same mount there, and a failed file system would never be mounted again.
func shareAffinity(v *v1alpha1.Volume, labels map[string]string) *corev1.Affinity {
	a := &corev1.Affinity{}
	if node := v.PinnedNode(); node != "" {
		a = pinned(node)
	}
	a.PodAntiAffinity = &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{
		{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: labels}},
	}}
	return a
}

// preferTarget prefers the target's node, then nodes with a replica.
func preferTarget(v *v1alpha1.Volume) *corev1.NodeAffinity {
	near := &v1alpha1.Volume{Status: v.Status}
	near.Spec.PreferredNode = cmp.Or(v.Status.Target.Node, v.Spec.PreferredNode)
	if a := targetAffinity(near); a != nil {
		return a.NodeAffinity
	}
	return nil
}

func (s Settings) nfsContainer(v *v1alpha1.Volume, nodes []corev1.Node) corev1.Container {
	c := s.shareContainer("nfs", "--volume="+v.Name, "--auth="+authPath)
	c.Env = []corev1.EnvVar{fromField("POD_NAME", "metadata.name"), fromField("NODE_NAME", "spec.nodeName")}
	c.Ports = []corev1.ContainerPort{port("share", v1alpha1.PortShare), port("health", v1alpha1.PortHealth)}
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: authVolume, MountPath: authPath, ReadOnly: true})
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "run-nfs", MountPath: "/tmp"}) // Ganesha tries a lock there
	c.LivenessProbe, c.ReadinessProbe = probe("/healthz", 10, 6), probe("/readyz", 2, 3)
	c.SecurityContext.Capabilities.Add = append(c.SecurityContext.Capabilities.Add, "MKNOD")
	if slices.ContainsFunc(nodes, func(n corev1.Node) bool { return BlocksFileHandles(&n) }) {
		c.SecurityContext.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeUnconfined}
	}
	if v.Spec.Encryption == v1alpha1.EncryptionTLS {
		c.Args = append(c.Args, "--encrypt")
	}
	if len(v.Spec.NFSAllow) > 0 {
		c.Args = append(c.Args, "--allow="+strings.Join(v.Spec.NFSAllow, ","))
		c.Ports = append(c.Ports, port("nfs", v1alpha1.PortNFS))
	}
	return c
}

func (s Settings) smbContainer(v *v1alpha1.Volume) corev1.Container {
	c := s.shareContainer("smb", "--accounts=/accounts", "--owner="+cmp.Or(v.Spec.SMBOwner, "1000:1000"))
	c.Ports = []corev1.ContainerPort{port("smb", v1alpha1.PortSMB)}
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "accounts", MountPath: "/accounts", ReadOnly: true})
	return c
}

// shareContainer runs a server that acts for any user of the file system.
func (s Settings) shareContainer(server string, args ...string) corev1.Container {
	security := unprivilegedContainer()
	security.Capabilities.Add = []corev1.Capability{"CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "SETUID", "SETGID", "KILL", "NET_BIND_SERVICE"}
	return corev1.Container{
		Name:                     server,
		Image:                    s.image(server),
		Command:                  []string{"/cask-share"},
		Args:                     slices.Concat([]string{server}, args, s.logArgs()),
		Resources:                s.ShareLimits.requirements(),
		SecurityContext:          security,
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		VolumeMounts:             []corev1.VolumeMount{{Name: "share", MountPath: "/share"}, {Name: "run-" + server, MountPath: "/run"}},
	}
}

func rootSecretVolume(name, secret string) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: secret, DefaultMode: new(int32(0o400))}}}
}

func memoryVolume(name string) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}}}
}
