package deploy_test

import (
	"slices"
	"strings"
	"testing"
)

// The pods that the chart has.
const (
	operator      = "Deployment/cask-system/cask-operator"
	csiController = "Deployment/cask-system/cask-csi-controller"
	csiNode       = "DaemonSet/cask-system/cask-csi-node"
	attach        = "DaemonSet/cask-system/cask-attach"
)

// TestValues: what people set appears where it must. The lines are those of the
// objects' YAML; one that begins with ! must not be there.
func TestValues(t *testing.T) {
	for name, c := range map[string]struct {
		values string
		lines  map[string][]string
	}{
		"a registry for every image": {`global: {imageRegistry: r.example/mirror/}`, map[string][]string{
			operator:      {"image: r.example/mirror/cask-operator:dev", "--image-prefix=r.example/mirror/cask-", "--image-tag=dev"},
			csiController: {"image: r.example/mirror/cask-csi:dev", "image: r.example/mirror/csi-provisioner:dev", "image: r.example/mirror/csi-attacher:dev", "image: r.example/mirror/csi-resizer:dev"},
			csiNode:       {"image: r.example/mirror/cask-csi:dev"},
			attach:        {"image: r.example/mirror/cask-csi:dev"},
		}},
		"a registry instead of another, or of none": {`{global: {imageRegistry: r.example}, imagePrefix: "old:5000/a/cask-", provisionerImage: "sig-storage/provisioner:v5", attacherImage: attacher:v1}`, map[string][]string{
			operator:      {"image: r.example/a/cask-operator:dev"},
			csiController: {"image: r.example/sig-storage/provisioner:v5", "image: r.example/attacher:v1"},
		}},
		"single images": {`images: {operator: "r.example/o@sha256:1", csi: "r.example/c:2", target: "r.example/t@sha256:3", replica: "r.example/r:4", ioc: "r.example/i:5"}`, map[string][]string{
			operator: {"image: r.example/o@sha256:1", "--target-image=r.example/t@sha256:3", "--replica-image=r.example/r:4", "--ioc-image=r.example/i:5"},
			csiNode:  {"image: r.example/c:2"}, attach: {"image: r.example/c:2"}, csiController: {"image: r.example/c:2"},
		}},
		"a tag":                {`imageTag: v1`, map[string][]string{operator: {"image: localhost/cask-operator:v1", "--image-tag=v1"}}},
		"the tag of the chart": {``, map[string][]string{operator: {"image: localhost/cask-operator:dev", "--image-tag=dev"}}},
		"how images are pulled": {`{imagePullPolicy: Always, imagePullSecrets: [{name: a}, {name: b}]}`, map[string][]string{
			operator:      {"imagePullPolicy: Always", "name: a", "name: b", "--image-pull-policy=Always", "--image-pull-secrets=a,b"},
			csiController: {"imagePullPolicy: Always", "name: a", "name: b"},
			csiNode:       {"imagePullPolicy: Always", "name: a", "name: b"},
			attach:        {"imagePullPolicy: Always", "name: a", "name: b"},
		}},
		"resources": {`resources: {operator: {limits: {memory: 1Gi}}, csiController: {requests: {cpu: 1}}, csiSidecars: {limits: {memory: 2Gi}}, csiNode: {limits: {memory: 3Gi}}, attach: {requests: {cpu: "2"}}}`, map[string][]string{
			operator:      {"memory: 1Gi", "cpu: 50m", "memory: 64Mi"},
			csiController: {"cpu: 1", "memory: 2Gi"},
			csiNode:       {"memory: 3Gi"}, attach: {`cpu: "2"`, "memory: 64Mi"},
		}},
		"resources of volumes": {`resources: {target: {requests: {cpu: 1}}, replica: {requests: {memory: 1Gi}, limits: {memory: 2Gi}}, ioc: {limits: {memory: 200Mi}}}`, map[string][]string{
			operator: {"--target-cpu=1", "--replica-memory=1Gi", "--replica-memory-limit=2Gi", "--ioc-memory-limit=200Mi", "!--ioc-memory=32Mi"},
		}},
		"a pause of updates": {`volumeUpdates: {atOnce: 0}`, map[string][]string{operator: {"--volume-updates-at-once=0"}}},
		"no limit of starts": {`volumeStarts: {perNode: 0}`, map[string][]string{operator: {"--volume-starts-per-node=0"}}},
		"a StoragePool":      {`storagePool: {directory: /data/cask}`, map[string][]string{operator: {"--storage-pool-directory=/data/cask"}}},
		"labels and annotations": {`{commonLabels: {team: storage, tier: a}, podLabels: {tier: b}, podAnnotations: {note: "true"}}`, map[string][]string{
			operator: {"team: storage", "tier: a", "tier: b", `note: "true"`}, csiController: {"tier: b"}, csiNode: {"tier: b"}, attach: {"tier: b"},
			"CustomResourceDefinition//snapshots.cask.storage": {"team: storage", "tier: a"},
			"ServiceAccount/cask-system/cask-target":           {"team: storage", "tier: a"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			got := render(t, release{values: c.values})
			for name, lines := range c.lines {
				checkLines(t, name, got[name], lines)
			}
		})
	}
}

// TestSelectorsStay: Kubernetes refuses to change a selector.
func TestSelectorsStay(t *testing.T) {
	want := render(t, release{values: optionalManifests})
	labelled := strings.Replace(optionalManifests, "{", "{commonLabels: {a: b}, podLabels: {c: d}, podAnnotations: {e: f}, ", 1)
	for name, o := range render(t, release{values: labelled}) {
		if o.GetLabels()["a"] != "b" {
			t.Errorf("%s lacks commonLabels", name)
		}
		for _, at := range []string{"selector", "podSelector"} {
			if is := toYAML(t, field(t, o, "spec", at)); is != toYAML(t, field(t, want[name], "spec", at)) {
				t.Errorf("%s has another %s: %s", name, at, is)
			}
		}
	}
}

// TestReusedValues: `helm upgrade --reuse-values` replaces the chart's defaults with those of
// the installed release. With the few values of v0.1.0, it must install today's defaults.
func TestReusedValues(t *testing.T) {
	all, old := defaultValues(t), map[string]any{}
	for _, key := range []string{"imagePrefix", "imageTag", "provisionerImage", "attacherImage", "resizerImage", "nodeFailureGrace", "operatorReplicas"} {
		old[key] = all[key]
	}
	dir := copyChart(t, map[string]string{"values.yaml": toYAML(t, old)})
	for _, values := range []string{"", optionalManifests} {
		checkSameObjects(t, render(t, release{chart: dir, values: values, upgrade: true}), render(t, release{values: values}))
	}
}

func TestAttachPath(t *testing.T) {
	for typed, want := range map[string]string{"Kernel": "--path=kernel", "user-space": "--path=user"} {
		pod := podsOf(t, render(t, release{values: "attach: {path: " + typed + "}"}))["cask-attach"]
		if args := pod.Containers[0].Args; !slices.Contains(args, want) {
			t.Errorf("%s: %q", typed, args)
		}
	}
	checkRefused(t, release{values: "attach: {path: fuse}"}, `attach.path: "fuse" is not a path. Use auto, kernel or user-space`)
}

// TestLogLevel: the level reaches every container, and through the operator those of volumes.
func TestLogLevel(t *testing.T) {
	withLevel := func(level string) release {
		return release{values: strings.Replace(everything, "{", "{logLevel: '"+level+"', ", 1)}
	}
	for _, c := range []struct{ typed, level, sidecar string }{{" Debug ", "debug", "--v=5"}, {"WARN", "warn", ""}} {
		want := podsOf(t, render(t, release{values: everything}))
		for name, pod := range podsOf(t, render(t, withLevel(c.typed))) {
			for i, container := range pod.Containers {
				added := strings.Fields(c.sidecar)
				if strings.HasPrefix(container.Image, "localhost/cask-") {
					added = []string{"--log-level=" + c.level}
				}
				if name == "cask-operator" {
					added = append(added, "--volume-log-level="+c.level)
				}
				if args := slices.Concat(want[name].Containers[i].Args, added); !slices.Equal(container.Args, args) {
					t.Errorf("%q: %s has %q, want %q", c.typed, container.Name, container.Args, args)
				}
			}
		}
	}
	checkSameObjects(t, render(t, release{values: "logLevel: INFO"}), render(t, release{}))
	checkRefused(t, withLevel("verbose"), `logLevel: "verbose" is not a log level. Use debug, info, warn or error`)
}
