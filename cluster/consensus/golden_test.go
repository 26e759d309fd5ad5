//go:build heavy

package consensus

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
)

var update = flag.Bool("update", false, "write the golden file of the present formats")

// goldenFile holds, in hexadecimal, what coordinators keep and what they say to each other. A
// change needs a new version number, and a file beside this one: a log is read by every later
// release, and voters of two releases make one cluster.
const goldenFile = "testdata/format1.txt"

// goldenThing is one of these.
type goldenThing struct {
	name string
	b    []byte
	read func([]byte) (any, error)
	want any
}

func goldenThings(t *testing.T) []goldenThing {
	t.Helper()
	cmd := cluster.Announce{Node: cluster.NodeInfo{ID: "n1", Addr: "10.0.0.1:7000", Incarnation: 7,
		Store: cluster.StoreID{1}, Kind: cluster.DiskStore}}
	body, err := cluster.EncodeCommand(cmd)
	if err != nil {
		t.Fatal(err)
	}
	view, err := cluster.View{}.Apply(cmd)
	if err != nil {
		t.Fatal(err)
	}
	old, next := cluster.ID{1}, cluster.ID{2}
	log := raft.Log{Index: 9, Term: 300, Type: raft.LogCommand, Data: commandEntry(300, body),
		Extensions: []byte("e"), AppendedAt: time.Unix(1767225600, 5)}
	beat := cluster.Beat{Seq: 300, Node: cluster.MemberID{Node: "n1", Store: cluster.StoreID{1}},
		Incarnation: 7, Group: cluster.GroupID{3}, Epoch: 4, WantLease: true,
		Sealed: cluster.Seal{Transition: cluster.TransitionID{5}, Last: 3, LSN: 1 << 40,
			Next: 1<<40 + 1}}
	grant := cluster.Grant{Epoch: 4, For: 3 * time.Second}
	peers := []Peer{{"a", "10.0.0.1:7000"}, {"b", "10.0.0.2:7000"}}
	asked := wire.Request{Kind: wire.AskPropose, ID: 7, Timeout: 5 * time.Second, Generation: next}
	things := []goldenThing{
		{"log entry", raftstore.EncodeEntry(&log), func(b []byte) (any, error) {
			var l raft.Log
			err := raftstore.DecodeEntry(b, 9, &l)
			return l, err
		}, log},
		{"command", commandEntry(300, body),
			applied(cluster.ID{}, 300, func(f *fsm) any { return f.latest() }), view},
		{"generation", genesisEntry(old, next),
			applied(old, 1, func(f *fsm) any { return f.current() }), next},
		{"snapshot", encodeSnapshot(next, view), func(b []byte) (any, error) {
			g, v, err := decodeSnapshot(b)
			return []any{g, v}, err
		}, []any{next, view}},
		{"beat", encodeBeat(beat), func(b []byte) (any, error) { return decodeBeat(b) }, beat},
		{"grant", encodeGrant(grant), func(b []byte) (any, error) { return decodeGrant(b) }, grant},
		{"peers", encodePeers(peers), func(b []byte) (any, error) { return decodePeers(b) }, peers},
		{"request", asked.Head(), func(b []byte) (any, error) { return wire.DecodeRequest(b) },
			asked},
		{"answer", wire.AnswerHead(7, wire.CodeNotLeader), func(b []byte) (any, error) {
			id, c, err := wire.DecodeAnswer(b)
			return []any{id, c}, err
		}, []any{uint64(7), wire.CodeNotLeader}},
		{"introduction", introduction{"n1", old, true, 1, true}.encode(), func(b []byte) (any,
			error) {
			return decodeIntroduction(b)
		}, introduction{"n1", old, true, 1, true}},
		{"standing", probeAnswer{next, true, old, next, true, false}.encode(),
			func(b []byte) (any, error) { return decodeProbeAnswer(b) },
			probeAnswer{next, true, old, next, true, false}},
		{"hello", raftnet.EncodeHello(next, cluster.ID{}), func(b []byte) (any, error) {
			g, _, err := raftnet.DecodeHello(b)
			return g, err
		}, next},
	}
	for _, name := range []string{string(wire.Protocol),
		string(raftstore.BucketLog), string(raftstore.BucketStable),
		string(raftstore.GenerationKey), string(recoveredKey), string(diskKey), peerDiskKey,
		companionKey, string(raftnet.Protocol)} {
		things = append(things, goldenThing{"name " + name, []byte(name),
			func(b []byte) (any, error) { return string(b), nil }, name})
	}
	kinds := []wire.Kind{wire.AskPropose, wire.AskBeat, wire.AskRelease, wire.AskLease, wire.AskAdd,
		wire.AskRemove, wire.AskVoters, wire.AskWatch, wire.AskProbe, wire.AskJoin, wire.AskLevel}
	for i, k := range kinds {
		things = append(things, goldenThing{fmt.Sprintf("kind %d", i), []byte{byte(k)},
			func(b []byte) (any, error) { return wire.Kind(b[0]), nil }, k})
	}
	for i, s := range wire.Sentinels {
		things = append(things, goldenThing{fmt.Sprintf("error %d", i),
			[]byte{byte(wire.CodeOf(s))}, func(b []byte) (any, error) {
				return wire.ErrorOf(wire.Code(b[0]), "").(*wire.RemoteError).Cause, nil
			}, s})
	}
	return slices.Concat(things, goldenServerIDs(next, old), goldenLogReports(&log))
}

func goldenLogReports(l *raft.Log) []goldenThing {
	text := func(b []byte) (any, error) { return string(b), nil }
	f := raftstore.FingerprintOf(l)
	said := logReport{mark{"n1", raftstore.Position{Term: 300, Index: 8}}, decision{f, 301}, f}
	sum := raftstore.MetaSum(&raft.SnapshotMeta{Term: 300, Index: 9, ConfigurationIndex: 1,
		Configuration: configurationOf([]Peer{{"a", "host:1"}})})
	things := []goldenThing{
		{"testimony", said.encode(),
			func(b []byte) (any, error) { return decodeLogReport(b), nil }, said},
		{"kind for marks", []byte{byte(wire.AskMark)}, text, "\x0f"},
		{"sum of a snapshot", sum, text, string(sum)},
	}
	for _, name := range []string{markKey, decidedKey, string(putBackKey),
		string(raftstore.SnapshotKey)} {
		things = append(things, goldenThing{"name " + name, []byte(name), text, name})
	}
	return things
}

func goldenServerIDs(g, disk cluster.ID) []goldenThing {
	m, s := claim{Peer{"n1", "host:1"}, disk, wishVote},
		assignment{g, serverid.WithDisk("n1", disk)}
	text := func(b []byte) (any, error) { return string(b), nil }
	things := []goldenThing{
		{"claim", m.encode(), func(b []byte) (any, error) { return decodeClaim(b) }, m},
		{"seating", s.encode(), func(b []byte) (any, error) { return decodeAssignment(b) }, s},
		{"hello to a seat", raftnet.EncodeHello(g, disk), func(b []byte) (any, error) {
			g, disk, err := raftnet.DecodeHello(b)
			return []any{g, disk}, err
		}, []any{g, disk}},
		{"kinds for seats", []byte{byte(wire.AskServerID), byte(wire.AskLoss)}, text, "\x0d\x0e"},
	}
	for _, name := range []string{string(serverIDKey), string(seenKey), fellowKey} {
		things = append(things, goldenThing{"name " + name, []byte(name), text, name})
	}
	return things
}

// applied reads an entry by what it makes of a cluster of the generation.
func applied(g cluster.ID, term uint64, result func(*fsm) any) func([]byte) (any, error) {
	return func(b []byte) (any, error) {
		f := &fsm{views: &cluster.Publisher{}, keep: func(cluster.ID) error { return nil }}
		f.generation.Store(&g)
		out := f.Apply(raftnode.Entry{Index: 1, Term: term, Data: b}).(outcome)
		return result(f), out.err
	}
}

// TestGolden: what a release has kept or said is written as it was, and means the same.
func TestGolden(t *testing.T) {
	checkGolden(t, goldenFile, goldenThings(t))
	checkGolden(t, "testdata/format2.txt", goldenLeases())
}

// goldenLeases returns what longer leases have added.
func goldenLeases() []goldenThing {
	const limit = 12 * time.Second
	limited := &fsm{}
	limited.limit.Store(int64(limit))
	beat := cluster.Beat{Node: cluster.MemberID{Node: "n1"}, Seq: 300, WantLease: true,
		Unstretched: true, Answered: 299}
	seal := cluster.Beat{Node: beat.Node, Seq: 301, Sealed: cluster.Seal{LSN: 7, Restarted: true}}
	return []goldenThing{
		{"limit", leaseEntry(300, limit),
			applied(cluster.ID{}, 300, func(f *fsm) any { return f.leaseLimit() }), limit},
		{"snapshot", limited.snapshot(cluster.ID{2}, cluster.View{}), func(b []byte) (any,
			error) {
			f := &fsm{views: &cluster.Publisher{}, keep: func(cluster.ID) error { return nil }}
			err := f.Restore(io.NopCloser(bytes.NewReader(b)))
			return []any{f.current(), f.leaseLimit()}, err
		}, []any{cluster.ID{2}, limit}},
		{"beat", encodeBeat(beat), func(b []byte) (any, error) { return decodeBeat(b) }, beat},
		{"seal", encodeBeat(seal), func(b []byte) (any, error) { return decodeBeat(b) }, seal},
	}
}

func checkGolden(t *testing.T, goldenFile string, things []goldenThing) {
	var now bytes.Buffer
	for _, g := range things {
		fmt.Fprintf(&now, "%s: %x\n", g.name, g.b)
	}
	if *update {
		if err := os.WriteFile(goldenFile, now.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(now.Bytes(), want) {
		t.Errorf("what is written has changed:\n%swant:\n%s", now.Bytes(), want)
	}
	was := map[string][]byte{}
	for line := range strings.Lines(string(want)) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if was[name], err = hex.DecodeString(text); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	for _, g := range things {
		if b, ok := was[g.name]; !ok {
			t.Errorf("%s is not in the file", g.name)
		} else if got, err := g.read(b); err != nil || !reflect.DeepEqual(got, g.want) {
			t.Errorf("%s is read as %+v, %v; want %+v", g.name, got, err, g.want)
		}
	}
}
