# Unlike on the other nodes, timeouts and eviction thresholds are the kubelet's defaults.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: /etc/kubernetes/ca.crt}}
cgroupDriver: systemd
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
# Targets would follow their applications, and take most of the emulated CPU.
registerWithTaints: [{key: slow, effect: PreferNoSchedule}]
seccompDefault: true
shutdownGracePeriod: 120s
shutdownGracePeriodCriticalPods: 60s
