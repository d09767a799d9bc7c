package resources

import corev1 "k8s.io/api/core/v1"

// targetTolerations keep a target where it is while its node is not heard of. When all
// nodes are lost to the API server Kubernetes first evicts pods node by node, before it
// notices that it was all of them, and hosts would wait for targets that start nowhere. A
// target whose node alone is lost is replaced by the operator (controllers/nodefailure).
// With effect NoExecute only: no new target is placed on such a node.
func targetTolerations() []corev1.Toleration {
	return []corev1.Toleration{
		{Key: corev1.TaintNodeNotReady, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
		{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
	}
}

// shareTolerations have a share leave a node whose kubelet reports that it is not ready. There the
// operator moves only pods that were told to end.
func shareTolerations() []corev1.Toleration {
	return []corev1.Toleration{
		{Key: corev1.TaintNodeNotReady, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(60))},
		{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute},
	}
}

// servingMoverTolerations have a mover leave a lost node soon. Kubernetes would wait five minutes,
// and a second mover does no harm.
func servingMoverTolerations() []corev1.Toleration {
	all := targetTolerations()
	for i := range all {
		all[i].TolerationSeconds = new(int64(15))
	}
	return all
}
