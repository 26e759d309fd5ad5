//go:build heavy

package kvarchive

import (
	"bufio"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
)

var (
	lagFor  = flag.Duration("lasting", time.Minute, "length of BenchmarkLag")
	lagHost = flag.String("host", "", "makes TestLagHost a host: ID;PEERS;DIRECTORY")
)

// BenchmarkLag runs three processes on disk, which archive each second under 2,000 writes a second.
// The cluster gets Spread at once, and so splits. After four fifths of the time, the host that
// holds the archive is killed. It is the first primary, unless it was starved and has handed over.
// The benchmark reports how old the latest cut in the store is, from the second cut on, and the
// archive's share of the processes' profiles. The garbage collector does not count for the archive.
//
// The hosts share one machine, so an unlimited copy would make them all sick, and sick hosts do not
// split. That is why they limit their syncs, and keep slow replicas.
func BenchmarkLag(b *testing.B) {
	dir, ids := b.TempDir(), []string{"a", "b", "c"}
	var peers []string
	for _, id := range ids {
		peers = append(peers, id+"="+testport.Addr(b))
	}
	hosts := map[string]*lagProcess{}
	for _, id := range ids {
		hosts[id] = startLagHost(b, id, peers, dir)
	}
	hosts["a"].ask("load")
	primary := hosts["a"].ask("primary")
	hosts[primary].ask("archive")
	store := Dir(filepath.Join(dir, "archive"))
	for hosts[primary].ask("cut") != "true" {
		pass(time.Second)
	}
	for _, id := range ids {
		hosts[id].ask("archive")
		hosts[id].ask("write")
	}
	pass(3 * time.Second) // the first cut is a full copy, and so is old when it is done
	began := time.Now()
	hosts["a"].ask("spread")
	for range 8 {
		pass(*lagFor / 10)
		b.Log(hosts[primary].ask("status"))
	}
	hosts[primary].kill()
	pass(15 * time.Second)
	hosts[primary] = startLagHost(b, primary, peers, dir)
	hosts[primary].ask("archive")
	hosts[primary].ask("write")
	pass(time.Until(began.Add(*lagFor)))
	ended := time.Now()
	for _, id := range ids {
		b.Logf("%s: %s", id, hosts[id].ask("status"))
	}
	for _, id := range ids {
		hosts[id].kill()
	}
	ages := agesOfCuts(b, store, filepath.Join(dir, "archive"), began, ended)
	b.ReportMetric(ages[len(ages)/2].Seconds(), "median-s")
	b.ReportMetric(ages[len(ages)-1].Seconds(), "worst-s")
	b.ReportMetric(archiveShare(b, dir), "%-of-processor")
}

// agesOfCuts returns, sorted, how old the latest stored cut was at each tenth of a second.
func agesOfCuts(b *testing.B, s Store, dir string, from, to time.Time) (ages []time.Duration) {
	all, err := Moments(b.Context(), s)
	must(b, err)
	last, err := Describe(b.Context(), s, all[len(all)-1])
	must(b, cmp.Or(err, Verify(b.Context(), s, all[len(all)-1])))
	b.ReportMetric(float64(len(last.Groups)), "groups") // 1: the cluster has not split in time
	var latest time.Time
	for at := from; at.Before(to); at = at.Add(100 * time.Millisecond) {
		for ; len(all) > 0; all = all[1:] {
			info, err := os.Stat(filepath.Join(dir, all[0].cut.object()))
			if must(b, err); info.ModTime().After(at) && !latest.IsZero() {
				break
			}
			m, err := readManifest(b.Context(), s, all[0].cut.object())
			must(b, err)
			if age := at.Sub(latest); age > 5*time.Second && at.After(from) {
				b.Logf("at %s, %v into the run, the latest cut was %v old",
					at.Format(time.TimeOnly), at.Sub(from), age.Round(time.Second))
			}
			latest = m.Began
		}
		ages = append(ages, at.Sub(latest))
	}
	slices.Sort(ages)
	return ages
}

func archiveShare(b *testing.B, dir string) float64 {
	profiles, err := filepath.Glob(filepath.Join(dir, "*.profile"))
	must(b, err)
	const focus = `kvarchive\.\(|node/backup\.|txn\..*[cC]apture`
	out, err := exec.Command("go", append([]string{"tool", "pprof", "-top", "-nodefraction=0",
		"-focus", focus}, profiles...)...).Output()
	must(b, err)
	found := regexp.MustCompile(`accounting for \S+, ([\d.]+)% of .*`).FindSubmatch(out)
	b.Logf("%s", found[0])
	share, err := strconv.ParseFloat(string(found[1]), 64)
	must(b, err)
	return share
}

// lagProcess is a host that answers each line with a line.
type lagProcess struct {
	b    *testing.B
	in   io.Writer
	out  *bufio.Scanner
	kill func()
}

func startLagHost(b *testing.B, id string, peers []string, dir string) *lagProcess {
	cmd := exec.Command(os.Args[0], "-test.run=^TestLagHost$", "-test.timeout=0",
		fmt.Sprint("-entries=", *costEntries), "-host="+id+";"+strings.Join(peers, ",")+";"+dir)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	must(b, err)
	out, err := cmd.StdoutPipe()
	must(b, err)
	must(b, cmd.Start())
	p := &lagProcess{b, in, bufio.NewScanner(out),
		sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })}
	b.Cleanup(p.kill)
	return p
}

func (p *lagProcess) ask(order string) string {
	_, err := fmt.Fprintln(p.in, order)
	if must(p.b, err); !p.out.Scan() {
		p.b.Fatalf("no answer to %s", order)
	}
	return p.out.Text()
}

// TestLagHost is a process of BenchmarkLag. It runs until it is killed, or its input ends.
func TestLagHost(t *testing.T) {
	args := strings.Split(*lagHost, ";")
	if len(args) != 3 {
		return
	}
	ctx, id, dir := t.Context(), args[0], args[2]
	h, err := kvhost.Open(ctx, kvhost.Options{Cluster: "lag", ID: id, Dir: filepath.Join(dir, id),
		Peers: strings.Split(args[1], ","), KeepSlowReplicas: true,
		Node: kv.Options{Patience: time.Minute, SyncBytesPerSecond: 16 << 20}})
	must(t, err)
	n, writes := h.Node(), new(atomic.Int64)
	archive := sync.OnceFunc(func() {
		go Run(ctx, n, Dir(filepath.Join(dir, "archive")), Options{Every: time.Second})
	})
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		var answer any
		switch orders.Text() {
		case "load":
			must(t, h.Ready(ctx))
			load(t, n)
		case "primary":
			g, _ := n.View().GroupNamed("lag")
			answer = g.Primary.Node
		case "archive":
			archive()
		case "cut":
			answer = !n.Status().Archive.LastCut.IsZero()
		case "write":
			go keepProfiling(dir, id)
			for range 20 {
				go writeSteadily(ctx, n, writes)
			}
		case "spread":
			must(t, h.SetSpread(ctx, true))
		case "status":
			answer = fmt.Sprintf("%d writes, %d groups, this one %v, held by %s, plan %v",
				writes.Load(), len(n.View().Groups), n.Status().State, n.Status().Archive.Holder,
				fmt.Sprint(h.Status().Moves, n.Status().Sick))
		}
		fmt.Println(answer)
	}
	os.Exit(0)
}

// writeSteadily is one of the 60 writers of all hosts.
func writeSteadily(ctx context.Context, n *kv.Node, writes *atomic.Int64) {
	for range time.Tick(60 * time.Second / 2000) {
		if n.Set(ctx, entryKey(rand.IntN(*costEntries)), noise(100)) == nil {
			writes.Add(1)
		}
	}
}

// keepProfiling writes many short profiles, so that a kill loses little.
func keepProfiling(dir, id string) {
	for {
		var profile strings.Builder
		_ = pprof.StartCPUProfile(&profile)
		pass(10 * time.Second)
		pprof.StopCPUProfile()
		name := filepath.Join(dir, fmt.Sprint(id, time.Now().UnixNano()))
		if os.WriteFile(name, []byte(profile.String()), 0o600) == nil {
			_ = os.Rename(name, name+".profile")
		}
	}
}
