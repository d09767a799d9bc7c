# The cluster of TestAdmission. Cask is in the namespace storage.
{apiVersion: v1, kind: Node, metadata: {name: ready, labels: {kubernetes.io/hostname: ready}},
  status: {conditions: [{type: Ready, status: "True"}], capacity: {cpu: "2"}}}
---
{apiVersion: v1, kind: Node, metadata: {name: lost, labels: {kubernetes.io/hostname: lost}, annotations: {a: b}},
  spec: {taints: [{key: node.kubernetes.io/not-ready, effect: NoSchedule}]},
  status: {conditions: [{type: Ready, status: Unknown}], capacity: {cpu: "2"}, volumesInUse: ["kubernetes.io/csi/csi.cask.storage^a", "kubernetes.io/csi/other^x"]}}
---
{apiVersion: v1, kind: Node, metadata: {name: tainted-by-cask, annotations: {cask.storage/out-of-service: "true"}},
  spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}, status: {conditions: [{type: Ready, status: "True"}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: tainted-by-hand}, spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: placeholder, annotations: {cask.storage/removed-node: x}}}
---
{apiVersion: v1, kind: Node, metadata: {name: taken-over, annotations: {cask.storage/removed-node: x}, labels: {kubernetes.io/hostname: taken-over}}}
---
apiVersion: cask.storage/v1alpha1
kind: Volume
metadata: {name: a}
spec: {size: 1Gi}
status:
  epoch: 1
  nextReplica: 3
  provisioning: uid
  target: {address: "10.0.0.1:4420", zone: z, keys: "id:digest"}
  source: {volume: b, seq: 7, address: "10.0.0.2:4501", urgent: false}
  rollback: {snapshot: of-a, uid: uid, startDeadline: "2026-01-01T00:00:00Z"}
  repair: {request: one, from: r0}
  share: {address: "10.0.0.4:4503", clients: [c]}
  replicas:
    - {id: r0, node: ready, pool: p, disk: d, reservedBytes: 5, address: "10.0.0.3:4500", released: false}
    - {id: r1, node: lost, pool: p, leaving: Drained}
    - {id: r2, node: ready, pool: q, reservedBytes: 0}
  conditions:
    - {type: Placed, status: "True", reason: Placed, message: "", lastTransitionTime: "2026-01-01T01:00:00+01:00"}
    - {type: Serving, status: "True", reason: Serving, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: a-ctrl}, spec: {size: 1Gi}}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: b}, spec: {size: 1Gi}, status: {target: {}, replicas: [{id: r0, node: lost, pool: p}]}}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: longest-name-of-fifty-letters-aaaaaaaaaaaaaaaaaaaa}, spec: {size: 1Gi}}
---
{apiVersion: cask.storage/v1alpha1, kind: Snapshot, spec: {volume: a}, status: {step: Freezing, usedBy: [c]},
  metadata: {name: of-a, labels: {cask.storage/freeze: hash}, annotations: {cask.storage/freeze-node: ready}}}
---
{apiVersion: cask.storage/v1alpha1, kind: Snapshot, spec: {volume: a}, status: {step: Ended, seq: 4, size: 1Gi},
  metadata: {name: taken, labels: {cask.storage/freeze: hash}, annotations: {cask.storage/freeze-node: ready}}}
---
{apiVersion: cask.storage/v1alpha1, kind: Snapshot, metadata: {name: from-v0-2, labels: {cask.storage/freeze: hash}}, spec: {volume: a}, status: {step: Freezing}}
---
{apiVersion: cask.storage/v1alpha1, kind: Snapshot, metadata: {name: of-b, labels: {cask.storage/volume: a}}, spec: {volume: b}}
---
{apiVersion: cask.storage/v1alpha1, kind: StoragePool, metadata: {name: p}, spec: {directory: /var/lib/cask/p},
  status: {readyNodes: 1/2, nodes: [{name: lost, ready: true, disks: []}, {name: ready, ready: false}]}}
---
{apiVersion: cask.storage/v1alpha1, kind: StoragePool, metadata: {name: q}, spec: {directory: /var/lib/cask/q}}
---
{apiVersion: v1, kind: Pod, metadata: {name: database, namespace: default, ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: s, uid: u, controller: true}]},
  spec: {nodeName: lost, containers: [{name: c, image: i}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: scratch, namespace: default, ownerReferences: [{apiVersion: batch/v1, kind: Job, name: s, uid: u, controller: true}]},
  spec: {nodeName: lost, containers: [{name: c, image: i}],
    volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: default, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: s, uid: u, controller: true}]},
  spec: {nodeName: lost, containers: [{name: c, image: i}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: default},
  spec: {nodeName: lost, containers: [{name: c, image: i}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: terminating, namespace: default}, spec: {nodeName: lost, containers: [{name: c, image: i}]}}
---
{apiVersion: v1, kind: Event, metadata: {name: report-of-lost, namespace: storage, annotations: {cask.storage/attachments: x}},
  involvedObject: {kind: DaemonSet, namespace: storage, name: cask-attach}, source: {host: lost}}
---
{apiVersion: v1, kind: Event, metadata: {name: no-report, namespace: storage}, involvedObject: {kind: Pod, namespace: storage, name: p}}
---
{apiVersion: v1, kind: Secret, metadata: {name: a-peers, namespace: storage}}
---
{apiVersion: v1, kind: Secret, metadata: {name: registry, namespace: storage}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: ours},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: csi.cask.storage, volumeHandle: a}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: foreign},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: other, volumeHandle: x}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: default, finalizers: [kubernetes.io/pvc-protection], annotations: {volume.kubernetes.io/selected-node: lost}},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, dataSource: {kind: PersistentVolumeClaim, name: first}}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: expandable}, provisioner: csi.cask.storage, allowVolumeExpansion: true}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: provisioned, namespace: default, annotations: {volume.kubernetes.io/storage-provisioner: csi.cask.storage}},
  spec: {storageClassName: expandable, accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}, status: {phase: Bound, capacity: {storage: 1Gi}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: annotated, namespace: default, annotations: {cask.storage/grow-to: 5Gi}},
  spec: {storageClassName: expandable, accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}, status: {phase: Bound, capacity: {storage: 1Gi}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: foreign, namespace: default, annotations: {volume.kubernetes.io/storage-provisioner: other}},
  spec: {storageClassName: expandable, accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}, status: {phase: Bound, capacity: {storage: 1Gi}}}
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: {name: ours}, spec: {attacher: csi.cask.storage, nodeName: lost, source: {persistentVolumeName: ours}}}
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: {name: foreign}, spec: {attacher: other, nodeName: lost, source: {persistentVolumeName: foreign}}}
---
{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: scheduled, namespace: default, labels: {cask.storage/policy: p}},
  spec: {source: {persistentVolumeClaimName: data}}}
---
{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: manual, namespace: default}, spec: {source: {persistentVolumeClaimName: data}}}
---
{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotContent, metadata: {name: ours},
  spec: {driver: csi.cask.storage, deletionPolicy: Retain, source: {volumeHandle: a}, volumeSnapshotRef: {name: manual, namespace: default}}}
---
{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotContent, metadata: {name: foreign},
  spec: {driver: other, deletionPolicy: Retain, source: {volumeHandle: x}, volumeSnapshotRef: {name: x, namespace: default}}}
---
{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, metadata: {name: scheduled, namespace: default, labels: {cask.storage/policy: p}},
  spec: {source: {selector: {}}}}
---
{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, metadata: {name: manual, namespace: default}, spec: {source: {selector: {}}}}
---
{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshotContent, metadata: {name: ours},
  spec: {driver: csi.cask.storage, deletionPolicy: Retain, source: {volumeHandles: [a]}, volumeGroupSnapshotRef: {name: manual, namespace: default}}}
---
{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshotContent, metadata: {name: foreign},
  spec: {driver: other, deletionPolicy: Retain, source: {volumeHandles: [x]}, volumeGroupSnapshotRef: {name: x, namespace: default}}}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: standby, labels: {cask.storage/standby: Standby}}, spec: {size: 1Gi}}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: attached}, spec: {size: 1Gi, attachment: {node: ready, id: a}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: restored}, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi},
  csi: {driver: csi.cask.storage, volumeHandle: b}, claimRef: {namespace: default, name: data-drill-p}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate, namespace: default}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: b-share, labels: {cask.storage/role: share, cask.storage/volume: b}},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, csi: {driver: csi.cask.storage, volumeHandle: b.xfs}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: b-share, namespace: storage, labels: {cask.storage/role: share, cask.storage/volume: b}},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}, volumeName: b-share}}
---
{apiVersion: cask.storage/v1alpha1, kind: Volume, metadata: {name: standby-share, labels: {cask.storage/standby: Superseded}},
  spec: {size: 1Gi, share: true, authentication: nodes, clients: [{node: ready, id: a}, {node: lost, id: b, fence: Withdrawn}]}}
