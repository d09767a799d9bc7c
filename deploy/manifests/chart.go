package manifests

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// The chart's values stand in the objects as these tokens until they are
// rendered to templates.
const operatorReplicasToken = 987654321

var values = []struct{ token, template string }{
	{"@namespace@", "{{ .Release.Namespace }}"},
	{"@imagePrefix@", `{{ include "cask.registry" (list . .Values.imagePrefix) }}`},
	{"@imageTag@", `{{ include "cask.tag" . }}`},
	{"@provisionerImage@", `{{ include "cask.registry" (list . .Values.provisionerImage) }}`},
	{"@attacherImage@", `{{ include "cask.registry" (list . .Values.attacherImage) }}`},
	{"@resizerImage@", `{{ include "cask.registry" (list . .Values.resizerImage) }}`},
	{"@snapshotterImage@", sidecarOf("snapshotter")},
	{"@snapshotControllerImage@", sidecarOf("snapshotController")},
	{"@nodeFailureGrace@", "{{ .Values.nodeFailureGrace }}"},
	// Helm's --reuse-values has only the keys of the chart before.
	{"@kubeletDir@", `{{ or .Values.kubeletDir "` + defaultKubeletDir + `" }}`},
	{"@trimInterval@", `{{ ternary "` + defaultTrimInterval + `" .Values.trimInterval (kindIs "invalid" .Values.trimInterval) }}`},
	{fmt.Sprint(operatorReplicasToken), "{{ .Values.operatorReplicas }}"},
	{"@controlPriority@", `{{ or (.Values.priorityClasses).control "cask-control" }}`},
	{"@nodePriority@", `{{ or (.Values.priorityClasses).node "system-node-critical" }}`},
	{"@volumePriority@", `{{ or (.Values.priorityClasses).volume "system-node-critical" }}`},
	{"@storageClass@", "{{ .Values.storageClass }}"},
}

// sidecarOf is the template of the image of a sidecar. Values kept from an earlier release
// lack the newer ones. Their images are next to that of csi-provisioner.
func sidecarOf(value string) string {
	name := map[string]string{"snapshotter": "csi-snapshotter", "snapshotController": "csi-snapshot-controller"}[value]
	return `{{ include "cask.registry" (list . (or .Values.` + value + `Image (replace "csi-provisioner" "` + name + `" .Values.provisionerImage))) }}`
}

// block replaces lines of an object by a part of a template. Values that are lists or maps
// need this, and values that can be missing. Submatch 1 of at is the indentation.
type block struct {
	at       *regexp.Regexp
	template string
}

// chartParams has a token for each value.
func chartParams() Params {
	return Params{
		Namespace: "@namespace@", ImagePrefix: "@imagePrefix@", ImageTag: "@imageTag@",
		ProvisionerImage: "@provisionerImage@", AttacherImage: "@attacherImage@", ResizerImage: "@resizerImage@",
		SnapshotterImage: "@snapshotterImage@", SnapshotControllerImage: "@snapshotControllerImage@",
		PullPolicy: "@imagePullPolicy@", PullSecrets: "@imagePullSecrets@",
		NodeFailureGrace: "@nodeFailureGrace@", OperatorReplicas: operatorReplicasToken,
		KubeletDir:      "@kubeletDir@",
		TrimInterval:    "@trimInterval@",
		ControlPriority: "@controlPriority@", NodePriority: "@nodePriority@", VolumePriority: "@volumePriority@", VolumeTolerations: "@volumeTolerations@",
		chart: true,
	}
}

// Chart returns the generated files of the chart by their names. The other files of the
// chart are written by hand. deploy is the folder that g was read from.
func (p Params) Chart(g Generated, deploy string) (map[string][]byte, error) {
	files, err := chartCopies(deploy)
	if err != nil {
		return nil, err
	}
	templates, err := templates(g)
	if err != nil {
		return nil, err
	}
	for name, text := range templates {
		files["templates/"+name] = text
	}
	files["values.yaml"] = p.Values()
	files["values.schema.json"], err = valuesSchema(p.Values())
	return files, err
}

// Templates returns the generated templates by their file names.
//
// Deprecated: use Params.Chart, which returns all generated files.
func Templates(g Generated) (map[string][]byte, error) { return templates(g) }

// templates returns the templates of all objects by their file names.
func templates(g Generated) (map[string][]byte, error) {
	p := chartParams()
	files := map[string][]byte{}
	for _, group := range p.Groups(g) {
		if group.Name == "crds" {
			keep(group.Objects)
		}
		text, err := templateOf(group.Objects)
		if err != nil {
			return nil, err
		}
		files[group.Name+".yaml"] = text
	}
	files["crds.yaml"] = unlessFalse("(.Values.crds).enabled", unlessKept(files["crds.yaml"]))
	files["priorities.yaml"] = unlessFalse("(.Values.priorityClasses).create", files["priorities.yaml"])
	var errs [3]error
	files["storageclass.yaml"], errs[0] = p.classTemplate(g.Classes)
	files["networkpolicies.yaml"], errs[1] = p.networkPolicyTemplate()
	files["snapshotcontroller.yaml"], errs[2] = p.snapshotControllerTemplate(g)
	return files, errors.Join(errs[:]...)
}

// unlessFalse lets a value turn off objects. A missing value is true.
func unlessFalse(value string, objects []byte) []byte {
	return slices.Concat([]byte(`{{- if ne (printf "%v" `+value+`) "false" }}`+"\n"), objects, []byte("{{- end }}\n"))
}

// unlessKept lets the value crds.keep remove the annotation that keeps the CRDs.
func unlessKept(crds []byte) []byte {
	const line = "    helm.sh/resource-policy: keep\n"
	return bytes.ReplaceAll(crds, []byte(line), []byte(`    {{- if ne (printf "%v" (.Values.crds).keep) "false" }}`+"\n"+line+"    {{- end }}\n"))
}

// templateOf is a file of the chart.
func templateOf(objects []client.Object) ([]byte, error) {
	labelled(objects)
	text, err := YAML(objects...)
	if err != nil {
		return nil, err
	}
	s := withLists(string(text))
	for _, b := range slices.Concat(imageBlocks, resourceBlocks, labelBlocks, snapshotBlocks) {
		s = b.at.ReplaceAllString(s, b.template)
	}
	for _, v := range values {
		s = strings.ReplaceAll(s, v.token, v.template)
	}
	return []byte(s), nil
}

// keep has Helm leave objects there when the release goes: the kinds, and so the
// Volumes, and the class that they are of.
func keep(objects []client.Object) {
	for _, c := range objects {
		annotations := c.GetAnnotations()
		if annotations == nil {
			annotations = map[string]string{}
		}
		annotations["helm.sh/resource-policy"] = "keep"
		c.SetAnnotations(annotations)
	}
}
