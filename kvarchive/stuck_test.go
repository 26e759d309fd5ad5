//go:build heavy

package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// hungMount heeds no context in one kind of call, until it is back.
type hungMount struct {
	Store
	op   string
	back <-chan struct{}
}

func (m hungMount) Put(ctx context.Context, name string, r io.Reader) error {
	if m.op == "put" {
		<-m.back
	}
	return m.Store.Put(ctx, name, r)
}

func (m hungMount) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if m.op == "get" || m.op == "get a file" && strings.HasPrefix(name, dataFolder) {
		<-m.back
	}
	return m.Store.Get(ctx, name)
}

func TestHostWhoseMountHangsGivesWay(t *testing.T) {
	for _, op := range []string{"put", "get"} {
		kvtest.Bubble(t, func(t *testing.T) {
			r, n := standalone(t, newStore(t))
			a := &alone{rig: r, n: n}
			a.options.Every = 10 * time.Second
			a.start()
			a.change(1)
			a.stop()
			runOn(t, n, hungMount{r.store, op, t.Context().Done()}, a.options)
			a.await(stallLimit+2*hangLimit, "the cause", func(s kv.ArchiveStatus) bool {
				return strings.Contains(s.Failure, errHangs.Error())
			})
			// The age proves nothing: status learns of a cut up to half an interval late.
			began := n.Now()
			a.start()
			a.await(hangLimit, "a new cut", func(s kv.ArchiveStatus) bool {
				return !s.LastCut.Before(began) && s.Failure == ""
			})
		})
	}
}

func TestCheckThatHangsIsTroubleAndStopsNoCut(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		r, n := standalone(t, newStore(t))
		a := &alone{rig: r, n: n}
		a.options.Every = 10 * time.Second
		hangs, back := context.WithCancel(t.Context())
		defer back()
		runOn(t, n, hungMount{r.store, "get a file", hangs.Done()}, a.options)
		a.await(2*stallLimit, "trouble", func(s kv.ArchiveStatus) bool {
			return strings.Contains(s.Trouble, "is stuck") && s.Age <= 2*a.options.Every
		})
		back()
		a.await(stallLimit, "none", func(s kv.ArchiveStatus) bool { return s.Trouble == "" })
	})
}

func TestDrillsThatStopAreTrouble(t *testing.T) {
	testkit.Slow(t)
	for _, how := range []string{"the first one hangs", "their host is gone"} {
		inRig(t, 1, 2, func(r *rig) {
			r.run(0)
			r.work(0, 2)
			o := r.options
			o.DrillDir, o.DrillEvery = r.TempDir(), 4*every
			hangs, back := context.WithCancel(r.Context())
			defer back()
			stop := runOn(r.T, r.Node(1), hungMount{r.store, "get", hangs.Done()}, o)
			if how == "their host is gone" {
				back()
				pass(3 * every)
				stop()
			}
			r.awaitTrouble(0, 0)
			r.awaitTrouble(0, 3*o.DrillEvery, "no drill has succeeded", "n2")
			back()
			stop()
			must(r, RetireDrills(r.Context(), r.Node(0), ""))
			r.awaitTrouble(0, 2*every)
		})
	}
}

func fill(t *testing.T, n *kv.Node, opts ...kv.WriteOption) {
	for _, size := range []int{4000, 1} {
		var err error
		for err == nil {
			err = n.Set(t.Context(), fmt.Appendf(nil, "%x", noise(8)), make([]byte, size), opts...)
		}
		if !errors.Is(err, kv.ErrFull) {
			t.Fatal(err)
		}
	}
}

// The archive begins only when the cluster is full, so even its lock needs the reserve.
func TestFullClusterGetsItsCut(t *testing.T) {
	for _, reserveToo := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 2 << 20})
			must(t, err)
			t.Cleanup(func() { n.Close() })
			a := &alone{rig: &rig{T: t, store: newStore(t), options: Options{Every: every}}, n: n}
			if fill(t, n); reserveToo {
				fill(t, n, kv.Reserved())
			}
			a.start()
			a.await(3*every, "a cut, or why there is none", func(s kv.ArchiveStatus) bool {
				return s.LastCut.IsZero() == reserveToo &&
					strings.Contains(s.Failure, "no room") == reserveToo
			})
		})
	}
}
