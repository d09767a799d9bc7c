package volume

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/quorum"
)

// A Volume without replicas may be new, or may have lost its status in a backup.
//
//	what is known                                 what is done
//	--------------------------------------------  -------------------------------------------
//	it is named after a claim that is not bound   It is placed at once.
//	a person has chosen (AnnotationAdopt)         These extents are adopted, or it is placed.
//	kubectl cask recover has not chosen yet       It waits.
//	its own Deployments or Services exist         It waits: a target may still serve it.
//	a node or a disk has not been searched        It waits.
//	it is deleted, or has an owner                It waits: adopted extents are deleted with it.
//	the backup knew a node that is missing, or    It waits: the extents may be complete, but old
//	knew an extent as removed                     (lastknown.go).
//	there is one intact extent for each replica   They are adopted.
//	there are more or fewer                       It waits.
//	there is none, and it existed before          It waits.
//	there is none, and nothing else is known      It is placed.
//
// Each wait names the command that decides.

const (
	// adoptNone in v1alpha1.AnnotationAdopt starts the volume empty.
	adoptNone = "none"
	// adoptedHolder holds the epoch of an adoption. With a holder in the record, the first
	// target waits until the lease of an earlier one has ended.
	adoptedHolder = "adopted"

	reasonAdopted       = "Adopted"
	reasonSourceUnknown = "SourceUnknown"
)

// adoption is the search for the data of a Volume without replicas.
type adoption struct {
	*pass
	extents    []foundExtent
	unsearched []string
}

// recoverReplicas reports whether the pass can go on: the volume has replicas, or it is new.
func (p *pass) recoverReplicas() bool {
	a := adoption{pass: p, extents: findExtents(p.Volume, p.Pools)}
	a.reserveIDs()
	if len(p.want.Replicas) > 0 {
		a.reportUnlisted()
		return a.clearChoice()
	}
	wiped := p.want.Initialized || p.want.Epoch != 0 || len(p.want.Voters) != 0 || p.built()
	_, recovering := p.Volume.Annotations[v1alpha1.AnnotationRecovering]
	if !wiped && !recovering && !p.Past.Uncertain && len(a.extents) == 0 {
		return true
	}
	a.unsearched = p.unsearchedPlaces()
	chosen, decided, err := a.readChoice()
	switch {
	case err != nil:
		a.waitForChoice(err.Error())
	case decided && len(chosen) > 0:
		a.adoptExtents(chosen)
	case decided && !wiped:
		return a.clearOldUse()
	case recovering:
		a.waitForChoice("kubectl cask recover is creating its objects; if that was interrupted, run it again")
	case wiped:
		a.waitForChoice("its status no longer says where its replicas are, and a target may still serve it; " +
			"if you have a current copy of the object, restore the whole status from it")
	default:
		return a.decideAlone()
	}
	return false
}

// decideAlone acts where the reports leave no doubt, and reports whether the volume is new.
func (a adoption) decideAlone() bool {
	_, noPool := matchingPools(a.Volume, a.Pools)
	complete := len(a.extents) == int(a.Volume.Spec.Replicas) && canServeTogether(a.extents) &&
		!slices.ContainsFunc(a.extents, func(x foundExtent) bool { return x.Damaged })
	stale := a.findStaleSign()
	switch {
	case len(a.unsearched) > 0 && a.Past.Evidence == "":
		a.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, v1alpha1.ReasonSearchingPools,
			fmt.Sprintf("volume %s may have been restored from a backup. %s", a.Volume.Name, a.describeOptions()))
		a.again(retryPlacement)
	case len(a.unsearched) > 0:
		a.waitForChoice(a.Past.Evidence)
	case len(a.extents) == 0 && a.Past.Evidence == "":
		return true
	case len(a.extents) == 0:
		a.waitForChoice(a.Past.Evidence + "; restore its StoragePools and bring back their nodes and disks")
	case noPool != nil:
		a.waitForChoice("the StoragePool that it asks for is missing and may have newer replicas; restore it")
	case a.Volume.DeletionTimestamp != nil:
		a.waitForChoice("the Volume is deleted, and adopted extents would be deleted with it; to keep the data, remove its finalizer and create it again")
	case len(a.Volume.OwnerReferences) > 0:
		a.waitForChoice("if its owner does not exist, Kubernetes deletes the Volume with all adopted extents; remove the owner reference")
	case stale != "":
		a.waitForChoice(stale)
	case complete:
		a.adoptExtents(a.extents)
	default:
		a.waitForChoice(fmt.Sprintf("the pools do not have exactly one intact extent for each of its %s", numberOf(int(a.Volume.Spec.Replicas), "replica")))
	}
	return false
}

func (a adoption) waitForChoice(why string) {
	a.finding(v1alpha1.ConditionPlaced, metav1.ConditionFalse, v1alpha1.ReasonPlacementLost,
		fmt.Sprintf("volume %s existed before, so it gets no empty replicas: %s. %s", a.Volume.Name, why, a.describeOptions()))
	a.again(retryPlacement)
}

// describeOptions says what was found, and ends with the command that decides.
func (a adoption) describeOptions() string {
	var text string
	if len(a.unsearched) > 0 {
		text = "Waiting for a search for its extents by " + listFew(a.unsearched) + "; see kubectl cask pools. "
	}
	command := fmt.Sprintf("kubectl annotate volume %s --overwrite %s=%s:", a.Volume.Name, v1alpha1.AnnotationAdopt, a.Volume.SearchKey())
	if len(a.extents) == 0 {
		return text + "No extent was found. To start with an empty volume: " + command + adoptNone
	}
	var labels []string
	for _, x := range a.extents {
		if !x.Damaged {
			labels = append(labels, x.label())
		}
	}
	if len(labels) == 0 {
		labels = []string{adoptNone}
	}
	return fmt.Sprintf("%sFound: %s. To read them and get a plan, run kubectl cask recover %s. "+
		"Or read docs/restore-objects.md, keep in the list only extents that belong together, and adopt them: %s%s",
		text, listFew(a.extents), a.Volume.Name, command, strings.Join(labels, ","))
}

// readChoice parses v1alpha1.AnnotationAdopt. A choice that was made for an earlier object is ignored.
func (a adoption) readChoice() (chosen []foundExtent, decided bool, err error) {
	value := strings.ToLower(strings.TrimSpace(a.Volume.Annotations[v1alpha1.AnnotationAdopt]))
	key, list, hasKey := strings.Cut(value, ":")
	if value != "" && !hasKey {
		return nil, false, fmt.Errorf("the annotation %s must start with %q", v1alpha1.AnnotationAdopt, a.Volume.SearchKey()+":")
	}
	if value == "" || strings.TrimSpace(key) != a.Volume.SearchKey() {
		return nil, false, nil
	}
	if strings.TrimSpace(list) == adoptNone {
		return nil, true, nil
	}
	for _, label := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		i := slices.IndexFunc(a.extents, func(x foundExtent) bool { return strings.EqualFold(x.label(), label) })
		if i < 0 {
			return nil, false, fmt.Errorf("the annotation %s names %.100q, which no pool reports", v1alpha1.AnnotationAdopt, label)
		}
		chosen = append(chosen, a.extents[i])
	}
	if len(chosen) == 0 || !canServeTogether(chosen) {
		return nil, false, errors.New("the annotation " + v1alpha1.AnnotationAdopt + " must name at least one extent, and each replica ID only once")
	}
	return chosen, true, nil
}

// adoptExtents writes a replication record under which the first target finds the newest data.
// At the level one, recovery must hear every voter, and takes the longest history. The target
// then changes to the level of the spec. Epochs count targets, so the Unix time is higher than
// any that a replica has promised, also after an earlier adoption.
func (a adoption) adoptExtents(extents []foundExtent) {
	if !a.clearOldUse() {
		return
	}
	st := a.want
	st.Voters, st.VoterZones, st.LocalZone, st.Refused, st.Provisioning = nil, nil, "", "", ""
	st.Epoch, st.Holder, st.Initialized, st.Level = max(st.Epoch+1, a.Now.Unix()), adoptedHolder, true, string(quorum.One)
	if known, _ := readLastKnown(a.Volume); known.Promised > 0 { // a recovery from the disks: no clock is trusted, and no old host
		st.Epoch = max(st.Epoch, known.Promised+1)
		st.LostEpoch = st.Epoch
	}
	for _, x := range extents {
		st.Replicas = append(st.Replicas, v1alpha1.VolumeReplica{ID: x.Replica, Node: x.node, Pool: x.pool, Disk: x.Disk, State: v1alpha1.ReplicaUnknown})
		st.Voters = append(st.Voters, x.Replica)
	}
	slices.Sort(st.Voters)
	if a.Volume.Spec.Source != nil && st.Source == nil {
		st.Source = &v1alpha1.VolumeSourceStatus{Urgent: true} // see recoverSource
	}
	a.placed()
	a.finding(v1alpha1.ConditionRestored, metav1.ConditionTrue, reasonAdopted, "the status was lost; the volume continues with the newest data of "+listFew(extents))
}

// clearOldUse removes what a backup says about nodes, and reports whether nothing was left to
// remove. Kubernetes never detaches an attachment that it does not know, and the hint that a
// volume is unused shortens the check before formatting.
func (a adoption) clearOldUse() bool {
	next := a.Volume.DeepCopy()
	unknown := func(at v1alpha1.VolumeAttachment) bool { return !slices.Contains(a.Past.Attached, at.Node) }
	if at := next.Spec.Attachment; at != nil && unknown(*at) {
		next.Spec.Attachment = nil
	}
	next.Spec.Readers = slices.DeleteFunc(next.Spec.Readers, unknown)
	next.Spec.Writers = slices.DeleteFunc(next.Spec.Writers, func(h v1alpha1.VolumeHost) bool { return unknown(h.VolumeAttachment) })
	next.Spec.Clients = slices.DeleteFunc(next.Spec.Clients, func(h v1alpha1.VolumeHost) bool { return !slices.Contains(a.Past.mounted, h.Node) })
	delete(next.Annotations, v1alpha1.AnnotationUnused)
	delete(next.Annotations, v1alpha1.AnnotationFenced)
	if equality.Semantic.DeepEqual(next, a.Volume) {
		return true
	}
	a.plan.Update = append(a.plan.Update, next)
	return false
}

// clearChoice removes v1alpha1.AnnotationAdopt when it has been carried out, and reports whether
// it was gone. After the next loss of the status, other extents may be the newest.
func (a adoption) clearChoice() bool {
	if choice, ok := a.Volume.Annotations[v1alpha1.AnnotationAdopt]; !ok || !strings.Contains(strings.ToLower(choice), a.Volume.SearchKey()) {
		return true
	}
	next := a.Volume.DeepCopy()
	delete(next.Annotations, v1alpha1.AnnotationAdopt)
	delete(next.Annotations, v1alpha1.AnnotationRecovering)
	a.plan.Update = append(a.plan.Update, next)
	return false
}

// reserveIDs keeps new replicas from getting the name of an existing extent: they would overwrite it.
// The annotation also knows of extents on nodes that are missing.
func (a adoption) reserveIDs() {
	if known, err := readLastKnown(a.Volume); err == nil && len(a.want.Replicas) == 0 {
		a.want.NextReplica = max(a.want.NextReplica, known.Next)
	}
	for _, x := range a.extents {
		if n, ok := replicaNumber(x.Replica); ok {
			a.want.NextReplica = max(a.want.NextReplica, n+1)
		}
	}
}

// reportUnlisted names extents that may hold the data of an earlier volume of this name.
func (a adoption) reportUnlisted() {
	if len(a.extents) > 0 {
		a.finding(v1alpha1.ConditionExtentsListed, metav1.ConditionFalse, "UnlistedExtents", fmt.Sprintf(
			"the pools have extents of volume %s that it does not use: %s. If its object was restored from a backup, they may have the earlier data. "+
				"Cask keeps them; docs/restore-objects.md says how to use or delete them", a.Volume.Name, listFew(a.extents)))
	} else if meta.FindStatusCondition(a.want.Conditions, v1alpha1.ConditionExtentsListed) != nil {
		a.finding(v1alpha1.ConditionExtentsListed, metav1.ConditionTrue, "AllListed", "no pool reports a further extent of this volume")
	}
}

// recoverSource reports whether the pass can go on, like source. An adopted clone starts
// without a source: only its own data says whether it still needs one, and the Snapshot of a
// finished clone is often deleted. If it does, reads of the missing parts wait.
func (p *pass) recoverSource() bool {
	if p.Volume.Spec.Source.FromBackup() {
		return restore{p}.recordSource()
	}
	have, x := p.want.Source, p.Source.Snapshot
	if p.Volume.Spec.Source == nil || have == nil || have.Seq != 0 {
		return p.source()
	}
	available := x != nil && x.Taken() && slices.Contains(x.Status.UsedBy, p.Volume.Name) && p.Source.Address != ""
	switch {
	case have.Copied:
	case available:
		p.want.Source = &v1alpha1.VolumeSourceStatus{Volume: x.Spec.Volume, Seq: x.Status.Seq, Address: p.Source.Address}
	default:
		p.finding(v1alpha1.ConditionRestored, metav1.ConditionFalse, reasonSourceUnknown, fmt.Sprintf(
			"volume %s is a clone of Snapshot %s, which is not available. If the clone was complete, this ends when its target has started. "+
				"Otherwise reads of the missing parts wait: restore that Snapshot and its Volume", p.Volume.Name, p.Volume.Spec.Source.Snapshot))
		p.again(retrySecret)
		return true
	}
	p.finding(v1alpha1.ConditionRestored, metav1.ConditionTrue, reasonAdopted, "the status was lost; the clone continues with the extents that the pools had")
	return true
}
