//go:build heavy

package consensus

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
)

// A voter replays its log at each start, each command at the level of its day. So a gate that
// changes the result of a command must stay, even below the floor. These logs begin at entry 1:
//
//   - restart: 3be276a restarts a member and hands over, below feature.RestartRaisesVersion.
//   - copy: 97ee58f1 starts a primary on a copy of its directory, below feature.CopiedDirectories.
func TestOldLogsReplay(t *testing.T) {
	for _, name := range []string{"restart", "copy"} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			fixture, dir := filepath.Join("testdata", "logs", name), t.TempDir()
			packed, err := os.ReadFile(fixture + ".db.gz")
			must(err)
			z, err := gzip.NewReader(bytes.NewReader(packed))
			must(err)
			log, err := io.ReadAll(z)
			must(err)
			must(os.WriteFile(filepath.Join(dir, raftstore.LogFile), log, 0o600))
			store, err := raftstore.Open(filepath.Join(dir, raftstore.LogFile))
			must(err)
			defer store.Close()

			f := &fsm{views: &cluster.Publisher{}, keep: func(cluster.ID) error { return nil }}
			_, _, err = raftnode.Replay(dir, store, refusesNothing{f, t})
			must(err)

			encoded, err := os.ReadFile(fixture + ".view")
			must(err)
			want, err := cluster.DecodeView(encoded)
			must(err)
			if got := f.latest(); !reflect.DeepEqual(got, want) {
				t.Errorf("the log gives\n%#v\nand the release saw\n%#v", got, want)
			}
		})
	}
}

// refusesNothing fails the test for each entry that the fsm refuses.
type refusesNothing struct {
	*fsm
	t *testing.T
}

func (r refusesNothing) Apply(e raftnode.Entry) any {
	out := r.fsm.Apply(e).(outcome)
	if out.err != nil {
		r.t.Errorf("entry %d is refused: %v", e.Index, out.err)
	}
	return out
}
