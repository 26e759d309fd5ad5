package cluster

import "testing"

func TestUnforcedSince(t *testing.T) {
	h := History{Group: NewGroupID(), Reigns: []Reign{
		{Epoch: 1, ID: NewUnforcedReignID()},
		{Epoch: 2, ID: NewReignID()},
		{Epoch: 3, ID: NewUnforcedReignID()},
	}}
	if h.UnforcedSince(1) || !h.UnforcedSince(2) || !h.UnforcedSince(3) {
		t.Errorf("only epoch 1 was followed by a forced failover")
	}
	h.Reigns = nil
	for e := range Epoch(MaxReigns) {
		h.Reigns = append(h.Reigns, Reign{Epoch: 10 + e, ID: NewUnforcedReignID()})
	}
	if h.UnforcedSince(5) || !h.UnforcedSince(10) {
		t.Errorf("only the reigns before epoch 10 are unknown")
	}
}

// A member that was forced, and died before it began to lead, has no trace of that in its history.
// The others would take the records that the operator gave up for lost ones.
func TestReignAfterAForcedOneThatNeverBegan(t *testing.T) {
	c := NewController(Options{}, View{}, 0)
	g := Group{Reign: NewReignID(), First: 8, Members: []Member{{InSync: true}}}
	if c.nextReign(g, sealedMember{Seal: Seal{LSN: 7, Next: 8}}).Unforced() {
		t.Error("the reign does not stand for the forced one")
	}
	if !c.nextReign(g, sealedMember{Seal: Seal{LSN: 7, Next: 9}}).Unforced() {
		t.Error("the reign counts as forced, although the forced one had begun")
	}
}
