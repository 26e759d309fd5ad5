//go:build heavy

package kvctl

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// unchanged checks that f leaves all files below a path as they are, with their times.
func (d *desk) unchanged(path string, f func()) {
	d.Helper()
	state := func() (files string) {
		d.must(filepath.Walk(path, func(path string, info fs.FileInfo, err error) error {
			var content []byte
			if err == nil && !info.IsDir() && info.Size() < 16<<20 {
				content, err = os.ReadFile(path)
			}
			if err == nil {
				files += fmt.Sprintf("%s %d %v %x\n", path, info.Size(), info.ModTime(),
					sha256.Sum256(content))
			}
			return err
		}))
		return files
	}
	before := state()
	if f(); state() != before {
		d.Fatalf("a file has changed: %s", firstDifference(state(), before))
	}
}

func firstDifference(got, want string) string {
	a, b := strings.Split(got+"\n", "\n"), strings.Split(want+"\n", "\n")
	for len(a) > 1 && len(b) > 1 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	return fmt.Sprintf("\n%.300s\nwant\n%.300s", a[0], b[0])
}

// churn sets and deletes random keys.
func (d *desk) churn(n *kv.Node) {
	seed := testseed.For(d.T) + uint64(n.Status().LSN)
	d.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		switch key := fmt.Appendf(nil, "user%d", r.IntN(200)); r.IntN(4) {
		case 0:
			d.must(n.Delete(d.Context(), key))
		case 1:
			d.must(n.Set(d.Context(), key, make([]byte, r.IntN(9000)), kv.TTL(time.Hour)))
		default:
			d.must(n.Set(d.Context(), key, fmt.Append(nil, r.Int()), kv.Once(kv.NewRequestID())))
		}
	}
	d.set(n, "user")
}

// answers returns what the reading commands print with some flags.
func (d *desk) answers(flags string) (all string) {
	for _, line := range []string{"export user", "scan -long user", "get -json user",
		"count user1 user2 -contains 7",
		"scan -keys user1 -after user15 -limit 9"} {
		all += d.results(strings.Fields(line + " " + flags)...)
	}
	return all
}

func (d *desk) answersAlike(want, flags string) {
	d.Helper()
	if got := d.answers(flags); got != want {
		d.Fatalf("with %s: %s", flags, firstDifference(got, want))
	}
}

func TestBackupsAndArchivesAnswerAsTheClusterDid(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, encrypt := c.Node(0), " -encrypt "+strings.TrimSpace(d.results("keygen", "key"))
		stop := d.archive(n)
		d.churn(n)
		d.kvctl("backup monday"+encrypt, 0)
		d.churn(n)
		d.kvctl("backup -since monday tuesday"+encrypt, 0, "incremental")
		time.Sleep(time.Minute)
		then, at := d.answers(""), time.Now().UTC().Format(time.RFC3339)
		time.Sleep(time.Second)
		d.churn(n)
		time.Sleep(time.Minute)
		now := d.answers("")
		stop()
		d.kvctl("count -backup tuesday", 1, "-decrypt")
		d.kvctl("count -backup archive", 2, "give -at")
		d.unchanged(".", func() {
			d.answersAlike(then, "-backup tuesday -decrypt key")
			d.answersAlike(then, "-backup archive -at "+at)
			d.answersAlike(now, "-backup archive -at latest")
		})
		d.typing(strings.NewReader(d.results("export", "kvarchive:")), "import -", 0,
			"Imported: 0 Notes")
		d.kvctl("restore -id n1 -peers n1=a:7001 -cluster c -dir host -at latest archive", 0)
		d.prints("export user -dir host", d.results("export", "user"))
		d.must(os.RemoveAll(d.glob("host/data?*", 1)[0]))
		d.kvctl("count -dir host", 0, "lacks the keys of slots 8192-16383")
		d.kvctl("export -backup archive -at latest none", 4, "Exported: 0")
		// A group whose random writes were large has a second full file, and needs only that.
		fulls, _ := filepath.Glob("archive/data/*/*_full")
		for _, full := range fulls {
			d.flip(full)
		}
		d.kvctl("export -backup archive -at latest -out f", 1, "has failed", "_full")
		d.glob("f*", 0)
	})
}

func TestAStoppedHostAnswersAsItDid(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		d, dir, temp := newDesk(t), "", t.TempDir()
		c := kvtest.NewHosts(t, 1, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			dir = o.Dir
		}))
		t.Setenv("TMPDIR", temp)
		d.serve("n1", deskAdmin(c.Node(0)))
		d.churn(c.Node(0))
		want := d.answers("")
		d.kvctl("count -dir "+dir, 1, "is in use")
		d.kvctl("count -dir "+filepath.Join(dir, "data"), 1, "is in use")
		d.kvctl("count -dir "+temp, 1, "holds no data")
		c.Stop(0)
		d.unchanged(dir, func() { d.answersAlike(want, "-dir "+dir) })
		d.glob(filepath.Join(temp, "*"), 0)
	})
}
