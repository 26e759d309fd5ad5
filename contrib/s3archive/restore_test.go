//go:build s3

package s3archive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvtest"
)

const accounts, deposit = 16, 1000

// shop moves money between accounts in several groups, and counts its transfers in the store.
type shop struct {
	begun, acknowledged atomic.Int64
}

func account(i int) []byte { return fmt.Append(nil, "account/", i) }

func (s *shop) transfer(ctx context.Context, n *kv.Node, r *rand.Rand) {
	from, to, amount := r.IntN(accounts), r.IntN(accounts), r.Int64N(100)
	s.begun.Add(1)
	if n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Add(account(from), -amount)
		tx.Add(account(to), amount)
		tx.Add([]byte("transfers"), 1)
		return nil
	}) == nil {
		s.acknowledged.Add(1)
	}
}

// moment is a cut, with bounds for the number of its transfers.
type moment struct {
	at          time.Time
	least, most int64
}

// nextMoment waits for a cut that has more transfers than can be in the last one. So all differ.
func (s *shop) nextMoment(ctx context.Context, t *testing.T, st *store, last moment) (m moment) {
	poll(ctx, t, func() bool { m.least = s.acknowledged.Load(); return m.least > last.most })
	now := time.Now()
	poll(ctx, t, func() bool {
		found, err := kvarchive.Find(ctx, st, time.Now(), "")
		if err != nil {
			return false
		}
		m.at, m.most = found.Time, s.begun.Load()
		content, err := kvarchive.Describe(ctx, st, found)
		return err == nil && content.Began.After(now)
	})
	return m
}

// The shop has three groups of two nodes. The first splits, and the second loses its primary.
func (s *server) restoreMoments(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	st, c := s.open(t, nil), kvtest.NewGroup(t, 2, kvtest.Split(3))
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	must(t, c.Node(0).Transact(ctx, func(tx *kv.Tx) error {
		for i := range accounts {
			tx.Add(account(i), deposit)
		}
		return nil
	}))
	var sh shop
	for i := range c.Len() {
		n, r := c.Node(i), rand.New(rand.NewPCG(seed, uint64(i)))
		o := kvarchive.Options{Every: 100 * time.Millisecond}
		tasks.Go(func() { _ = kvarchive.Run(ctx, n, st, o) })
		if i%2 == 1 {
			tasks.Go(func() { every(ctx, 5*time.Millisecond, func() { sh.transfer(ctx, n, r) }) })
		}
	}
	moments := []moment{{}}
	for i := range 10 {
		switch i {
		case 3:
			_, err := c.Node(0).Split(ctx, cluster.Slots(0, 2047), []string{kvtest.ID(1)})
			must(t, err)
		case 6:
			c.Kill(2)
		}
		moments = append(moments, sh.nextMoment(ctx, t, st, moments[i]))
	}
	stop()
	tasks.Wait()
	s.checkMoments(t, bucket+"/"+st.Prefix, moments[1:])
}

// checkMoments takes the way of an operator: the command s3fetch, and then the directory.
func (s *server) checkMoments(t *testing.T, archive string, moments []moment) {
	tool := buildTool(t, "s3fetch")
	fetch := func(args ...string) string {
		out, err := s.command(t, tool, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	listed := fetch(archive)
	for _, m := range moments {
		at, dir := m.at.Format(time.RFC3339Nano), filepath.Join(t.TempDir(), "cut")
		fetch("-at", at, archive, dir)
		groups, sum, transfers := restore(t, dir)
		t.Logf("%s: %d groups, sum %d, %d transfers", at, groups, sum, transfers)
		if sum != accounts*deposit || transfers < m.least || transfers > m.most {
			t.Errorf("want the sum %d, and %d to %d transfers", accounts*deposit, m.least, m.most)
		}
		if !strings.Contains(listed, at) {
			t.Errorf("it is not listed in\n%s", listed)
		}
	}
}

func restore(t *testing.T, dir string) (groups int, sum, transfers int64) {
	ctx, closeFiles := context.WithCancel(within(t))
	defer closeFiles()
	set, err := backupset.Read(ctx, dir)
	must(t, err)
	n, err := kv.Open(ctx, kv.Options{})
	must(t, err)
	defer n.Close()
	for _, g := range set.Groups {
		files := g.Open(ctx)
		var later []kv.RestoreOption
		for _, f := range files[1:] {
			later = append(later, kv.Incremental(f))
		}
		_, err := kv.Restore(ctx, n, files[0], later...)
		must(t, err)
		for item, err := range n.Scan(ctx, nil) {
			must(t, err)
			number, _ := strconv.ParseInt(string(item.Value), 10, 64)
			if key := string(item.Key); key == "transfers" {
				transfers += number
			} else if strings.HasPrefix(key, "account/") {
				sum += number
			}
		}
	}
	return len(set.Groups), sum, transfers
}
