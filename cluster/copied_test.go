package cluster

import (
	"strings"
	"testing"
)

func TestOnlyACompleteCopyKeepsItsPlace(t *testing.T) {
	announce := func(s *story, store StoreID) {
		s.do(Announce{NodeInfo{ID: "a", Incarnation: NewIncarnation(), Store: store,
			Kind: DiskStore}})
	}
	for name, test := range map[string]struct {
		level  uint32
		before func(s *story, closed NodeInfo)
		leads  bool
	}{
		"complete":      {MaxLevel, func(*story, NodeInfo) {}, true},
		"in an old log": {GrowthLevel, func(*story, NodeInfo) {}, false},
		"original ran": {MaxLevel, func(s *story, n NodeInfo) {
			announce(s, n.Store)
		}, false},
		"another copy ran": {MaxLevel, func(s *story, n NodeInfo) {
			announce(s, NewCopyID(n.Store, n.Incarnation))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, "a")
			s.open("a")
			s.v.Level = test.level
			closed := s.v.Nodes["a"]
			test.before(s, closed)
			announce(s, NewCopyID(closed.Store, closed.Incarnation))
			g := s.group()
			if (g.Primary == s.member("a")) != test.leads || g.Members[0].InSync != test.leads {
				t.Fatal(s.v)
			}
			if err := g.Copied(); (err == nil) != test.leads ||
				err != nil && !strings.Contains(err.Error(), "kvctl failover -force") {
				t.Errorf("the explanation is %v", err)
			}
			announce(s, closed.Store) // the original may lack what the copy has acknowledged
			if g := s.group(); !g.Members[0].Unsure || g.Copied() != nil {
				t.Errorf("with the original: %v", s.v)
			}
		})
	}
}
