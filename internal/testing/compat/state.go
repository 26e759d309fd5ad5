package compat

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// State is what a cluster or node held when it stopped, as the release itself reported it.
type State struct {
	// Written is when the hosts stopped. Receipts last only minutes: set the clock by it.
	Written   time.Time
	Cluster   string
	Peers     []string
	Level     uint32
	Placement cluster.Placement
	Groups    []Group // in the order of View.GroupIDs
	Receipts  []Receipt
	Token     uint64 // the last one of the lock "released"; the lock "held" is held
	// Cached are keys of a kvcache with the prefix "cache/". Each is its own, outdated value.
	Cached []string
	Cuts   int // in the archive, whose last cut holds the state "closed"; 0 if there is no archive
	// ExpiredCut is the time of a cut of that archive which has expired, if there is one.
	ExpiredCut time.Time
	// Decided and Undecided count the transactions across groups that were open at the kill. The
	// entries include all writes of the former, and none of the latter.
	Decided, Undecided int

	// CheckTables and CheckServices say what to expect of these.
	Users       []User
	Orders      []Order
	Articles    []Article
	Tickets     []Ticket
	Memos       int
	Migrations  bool
	Digests     bool
	Deployments bool
	Jobs        bool
	Lanes       bool
	Notices     bool
	Bills       []Bill
	Sessions    []string // tokens of the kvscs store "shop"; each is also the data of its session

	Export bool     // "export" has all.jsonl, with the state "closed"
	AgeKey string   // decrypts the archive and the set in "sealed", which have that state too
	Nodes  []string // standalone nodes: each name is that of a folder, and of a state

	LoneHosts []string // hosts that have run with only a directory, named as Nodes are

	// Only a standalone node has these. Changed lists the keys that it wrote after Position.
	EncryptionKey []byte
	Position      kv.Position
	Changed       []string
	TimeMarks     storage.TimeMarks

	// entries maps a key to its version, expiry and hash, or to deleted.
	entries map[string]string
	// unlisted begins the keys that may exist although entries lacks them.
	unlisted []string
	// imported means that the tables have lost their history of types.
	imported bool
}

// Group is a group whose members were all in sync.
type Group struct {
	ID, Name, Slots string
	Epoch           cluster.Epoch
	Stores          map[string]string // the store ID of each member
}

// Receipt is a write with kv.Once: an Add, or a Set with kv.IfAbsent if Delta is 0.
type Receipt struct {
	ID      kv.RequestID
	Key     string
	Delta   int64
	Outcome string
}

const (
	deleted = "deleted"
	// busy begins the keys that were being written at the kill. A State lists only those that were
	// acknowledged.
	busy = "busy/"
)

// State returns "closed", "killed", or the name of a node or lone host. The backup set holds the
// first.
func (r Release) State(t testing.TB, name string) *State {
	t.Helper()
	s := &State{entries: map[string]string{}, unlisted: []string{busy}}
	must(t, json.Unmarshal(r.read(t, name+".json"), s))
	for line := range strings.Lines(string(r.read(t, name+".txt"))) {
		quoted, what, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		key, err := strconv.Unquote(quoted)
		must(t, err)
		s.entries[key] = what
	}
	return s
}

func fact(it kv.Item) string {
	if !it.Exists() {
		return deleted
	}
	expires := int64(0)
	if !it.ExpiresAt.IsZero() {
		expires = it.ExpiresAt.UnixMilli()
	}
	return fmt.Sprintf("%v\t%d\t%.8x", it.Version, expires, sha256.Sum256(it.Value))
}

// Note makes the checks expect an entry that the test has written.
func (s *State) Note(it kv.Item) { s.entries[string(it.Key)] = fact(it) }

// Restored makes the checks compare only the LSN of a version: a restore begins a new history.
func (s *State) Restored() {
	for key, what := range s.entries {
		s.entries[key] = what[max(strings.LastIndex(what, "-"), 0):]
	}
}

// tableNote matches the keys of a table that an import leaves out, because Prepare writes them.
var tableNote = regexp.MustCompile(`^kvtable/[^/]+/(t|k|a|p|b/checks|f/.*)$`)

// Imported makes the checks ignore versions, which an export lacks, and the notes of tables.
func (s *State) Imported() {
	s.imported = true
	maps.DeleteFunc(s.entries, func(key, _ string) bool { return tableNote.MatchString(key) })
	for key, what := range s.entries {
		s.entries[key] = what[max(strings.Index(what, "\t"), 0):]
		if strings.HasSuffix(key, "/g/begun") { // it loses its host and its error
			s.entries[key] = ""
		}
	}
	delete(s.entries, "kvtable/visits/g/done") // an import has ExpiresVersion applied again
}

// migrationList matches the keys of a table's migrations. An import writes an empty list too.
var migrationList = regexp.MustCompile(`^kvtable/[^/]+/g/(begun|done|tracked)$`)

// Archived makes the checks ignore the archive's own keys, which change after each cut.
func (s *State) Archived() {
	s.unlisted = []string{"kvarchive:", "kvlock:{kvarchive}"}
	maps.DeleteFunc(s.entries, func(key, _ string) bool { return s.isUnlisted(key) })
}

func (s *State) isUnlisted(key string) bool {
	if _, isListed := s.entries[key]; s.imported && !isListed && migrationList.MatchString(key) {
		return true
	}
	return slices.ContainsFunc(s.unlisted, func(p string) bool { return strings.HasPrefix(key, p) })
}

// CheckScan checks that a scan of all groups yields every entry, and no other.
func (s *State) CheckScan(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	left := maps.Clone(s.entries)
	for it, err := range n.Scan(ctx, nil, kv.Linearizable()) {
		must(t, err)
		key := string(it.Key)
		_, listed := s.entries[key]
		if s.imported { // an import gives a rank to a record that expires
			it.Value = bytes.Replace(it.Value, []byte(" $0 #1 $"), []byte(" $"), 1)
		}
		if want, ok := left[key]; ok && !strings.HasSuffix(fact(it), want) {
			t.Errorf("the scan has %q as\n%s, not\n%s", key, fact(it), want)
		} else if !ok && (listed || !s.isUnlisted(key)) {
			t.Errorf("the scan has %q too often", key)
		}
		delete(left, key)
	}
	for key, want := range left {
		if want != deleted {
			t.Errorf("the scan lacks %q", key)
		}
	}
}

// CheckCopy checks each key of some slots in the node's own store.
func (s *State) CheckCopy(ctx context.Context, t testing.TB, n *kv.Node, slots cluster.SlotSet) {
	t.Helper()
	for key, want := range s.entries {
		if !slots.Has(cluster.KeySlot([]byte(key))) {
			continue
		}
		it, err := n.Lookup(ctx, []byte(key), kv.EarlierData())
		if !errors.Is(err, kv.ErrNotFound) {
			must(t, err)
		}
		if !strings.HasSuffix(fact(it), want) {
			t.Errorf("%s has %q as\n%s, not\n%s", n.Status().ID, key, fact(it), want)
		}
	}
}

// CheckTables reads and writes each table. That changes entries, so call it after the checks that
// compare those. The cluster must be at the highest feature level.
func (s *State) CheckTables(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	s.checkUsers(ctx, t, n)
	s.checkOrders(ctx, t, n)
	s.checkArticles(ctx, t, n)
	s.checkTickets(ctx, t, n)
	s.checkMemos(ctx, t, n)
	s.checkMigrations(ctx, t, n)
	s.checkDeployments(ctx, t, n)
}

// CheckServices works on each queue, and on the sessions. The clock must be past Written. It
// changes entries, as CheckTables does.
func (s *State) CheckServices(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	s.checkMails(ctx, t, n)
	s.checkLanes(ctx, t, n)
	s.checkBills(ctx, t, n)
	s.checkNotices(ctx, t, n)
	s.checkDigests(ctx, t, n)
	s.checkSchedules(ctx, t, n)
	s.checkSessions(ctx, t, n)
}

// CheckReceipts sends each write with kv.Once again, and checks that it has its first outcome.
func (s *State) CheckReceipts(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	for _, r := range s.Receipts {
		if got := r.repeat(ctx, n); got != r.Outcome {
			t.Errorf("request %v for %q: %s, not %s", r.ID, r.Key, got, r.Outcome)
		}
	}
}

func (r Receipt) repeat(ctx context.Context, n *kv.Node) (outcome string) {
	var v kv.Version
	var sum int64
	var err error
	if r.Delta != 0 {
		sum, err = n.Add(ctx, []byte(r.Key), r.Delta, kv.Once(r.ID), kv.WriteVersion(&v))
	} else {
		err = n.Set(ctx, []byte(r.Key), []byte("once"), kv.IfAbsent(), kv.Once(r.ID),
			kv.WriteVersion(&v))
	}
	switch conflict, ok := errors.AsType[*kv.ConflictError](err); {
	case ok:
		return fmt.Sprint("conflict with ", conflict.Current)
	case errors.Is(err, kv.ErrNotInteger):
		return "no integer"
	case err != nil:
		return err.Error()
	}
	return fmt.Sprint(sum, " at ", v)
}
