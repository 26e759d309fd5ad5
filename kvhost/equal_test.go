//go:build heavy

package kvhost_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// background runs loops beside a test, until stop.
type background struct {
	ctx  context.Context
	stop func()
	all  *sync.WaitGroup
}

func newBackground(t *testing.T) background {
	ctx, cancel := context.WithCancel(t.Context())
	all := new(sync.WaitGroup)
	return background{ctx, func() { cancel(); all.Wait() }, all}
}

func (b background) loop(step func()) {
	b.all.Go(func() {
		for b.ctx.Err() == nil {
			step()
		}
	})
}

func (b background) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-b.ctx.Done():
	}
}

// throttled is the transport of a host whose processors are taken away in bursts. It reports the
// delays of all hosts.
type throttled struct {
	transport.Transport
	transport.Identified
	transport.Clustered
	id     string
	delays *sync.Map
}

func (t throttled) Delays() cluster.Delays {
	d := cluster.Delays{Hosts: map[string]time.Duration{}}
	t.delays.Range(func(id, delay any) bool {
		if id == t.id {
			d.Own = delay.(time.Duration)
		} else {
			d.Hosts[id.(string)] = delay.(time.Duration)
		}
		return true
	})
	return d
}

// equals are three hosts that all have the same weakness.
type equals struct {
	ward
	background
	seed   uint64
	delays *sync.Map
}

// inTurns lets each host be bad for 0.3 s up to longest, on average once in every.
func (e equals) inTurns(every, longest time.Duration, set func(i int, bad bool)) {
	for i := range 3 {
		r := rand.New(rand.NewPCG(e.seed, uint64(i)))
		e.loop(func() {
			e.sleep(2*time.Second + time.Duration(r.ExpFloat64()*float64(every)))
			set(i, true)
			const least = 300 * time.Millisecond
			e.sleep(least + time.Duration(r.Int64N(int64(longest-least))))
			set(i, false)
		})
	}
}

// delayFrames delays each frame, and so those behind it, as the function says.
func (e equals) delayFrames(delay func(r *rand.Rand, from, to string) time.Duration) {
	var mu sync.Mutex
	r := rand.New(rand.NewPCG(e.seed, 3))
	e.Network.Intercept(
		func(from, to cluster.NodeID, _ transport.Protocol, _ *transport.Frame) transport.Verdict {
			mu.Lock()
			defer mu.Unlock()
			e.Network.DelayOneWay(from, to, delay(r, from.Host(), to.Host()))
			return transport.Pass
		})
}

func (e equals) losePackets() {
	e.delayFrames(func(r *rand.Rand, _, _ string) (d time.Duration) {
		for again := 205 * time.Millisecond; r.Float64() < 0.01; again *= 2 { // as TCP does
			d += again
		}
		return d
	})
}

func (e equals) stallDisks() {
	e.inTurns(time.Minute, 1500*time.Millisecond, func(i int, bad bool) {
		if bad {
			e.HangDisk(i)
		} else {
			e.HealDisk(i)
		}
	})
}

func (e equals) throttle() {
	const delay = 120 * time.Millisecond
	e.inTurns(10*time.Second, 2500*time.Millisecond, func(i int, bad bool) {
		if e.delays.Delete(kvtest.ID(i)); bad {
			e.delays.Store(kvtest.ID(i), delay)
		}
	})
	e.delayFrames(func(r *rand.Rand, _, to string) time.Duration {
		if _, bad := e.delays.Load(to); bad {
			return time.Duration(r.Int64N(int64(delay)))
		}
		return 0
	})
}

// sendLargeValues writes values that take 1.3 s to reach a replica.
func (e equals) sendLargeValues() {
	for i := range 3 {
		e.Network.Rate(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID((i+1)%3)), 240<<10)
	}
	n, value := e.Node(e.Primary(sickKey)), make([]byte, 300<<10)
	e.loop(func() {
		_ = n.Set(e.ctx, []byte("large"), value)
		e.sleep(2 * time.Second)
	})
}

var equalFor = flag.Duration("equal-for", 0, "how long TestEqualHostsAreLeftAlone lasts")

// No primary moves, and three copies are in sync for 99 % of an hour. Until all hosts have shown
// their weakness, the first to do so may be sidelined, so the smaller sizes allow for that.
func TestEqualHostsAreLeftAlone(t *testing.T) {
	testkit.Slow(t)
	const look = 250 * time.Millisecond
	lasts := cmp.Or(*equalFor, testkit.BySize(30*time.Second, 2*time.Minute, time.Hour))
	for name, weaken := range map[string]func(equals){
		"lost packets": equals.losePackets, "cloud disks": equals.stallDisks,
		"throttled": equals.throttle, "large values": equals.sendLargeValues,
	} {
		t.Run(name, func(t *testing.T) {
			delays, seed := new(sync.Map), testseed.For(t)
			inWard(t, func(_ int, o *kvhost.Options) {
				t := o.Transport
				o.Transport = throttled{t, t.(transport.Identified), t.(transport.Clustered),
					o.ID, delays}
			}, func(t *testing.T, w ward) {
				w.Settle()
				primary := w.Primary(sickKey)
				e, epoch := equals{w, newBackground(t), seed, delays}, w.group(primary).Epoch
				defer e.stop()
				weaken(e)
				e.loop(func() {
					_ = w.Node(primary).Set(e.ctx, sickKey, nil)
					if e.sleep(25 * time.Millisecond); name != "lost packets" {
						e.sleep(175 * time.Millisecond)
					}
				})
				var short time.Duration
				for at := look; at <= lasts; at += look {
					time.Sleep(look)
					if g := w.group(primary); g.Epoch != epoch {
						t.Fatalf("the primary has moved after %v: %v", at, g)
					} else if len(g.InSync()) < 3 {
						short += look
					}
				}
				t.Logf("two copies for %v of %v", short, lasts)
				if short > max(lasts/100, 20*time.Second) {
					t.Error("that is too long")
				}
			})
		})
	}
}

// problems returns the kinds and texts of the report's problems.
func (w ward) problems(seenBy int) string {
	r, err := kvhttp.Survey(w.t.Context(), w.Node(seenBy))
	if err != nil {
		w.t.Fatal(err)
	}
	var all []string
	for _, p := range r.Problems {
		all = append(all, p.Kind+": "+p.Text)
	}
	return strings.Join(all, "\n")
}

// The stall is over before the replica says that its disk hangs. Its host may have reported it.
func TestShortStallIsNotBlamedOnTheLink(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, _, sick := w.apart()
		w.HangDisk(sick)
		w.write(primary, 800*time.Millisecond)
		w.HealDisk(sick)
		w.write(primary, time.Second)
		if !w.isReady(sick) {
			t.Error("the host keeps up, and is not ready")
		}
		if got := w.problems(primary); !strings.HasPrefix(got, "sick_host: ") &&
			!strings.HasPrefix(got, "sick_disk: ") {
			t.Errorf("the report says: %s", got)
		}
	})
}

// fill writes up to 150 kB a second beside a narrow link, and returns how many writes it made.
func (w ward) fill(primary, narrow int, rate int64) (writes int) {
	for _, i := range []int{primary, 3 - primary - narrow} {
		w.Network.Rate(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(narrow)), rate)
	}
	for began := time.Now(); time.Since(began) < 20*time.Second; writes++ {
		err := w.Node(primary).Set(w.t.Context(), sickKey, make([]byte, 15_000))
		if err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return writes
}

// Writers do not pay for the backlog, so the report must tell an operator what a recall would cost.
func TestBacklogOfASidelinedReplica(t *testing.T) {
	testkit.Slow(t)
	for rate, want := range map[int64]report.Verdict{
		110_000: report.VerdictWatch, 50_000: report.VerdictAct, 15_000: report.VerdictAct,
	} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, other, narrow := w.apart()
			if writes := w.fill(primary, narrow, rate); writes < 160 {
				t.Errorf("a link of %d B/s has slowed writers down to %d writes", rate, writes)
			}
			r, err := kvhttp.Survey(t.Context(), w.Node(primary))
			if err != nil || len(r.Problems) != 1 {
				t.Fatalf("the report has %+v: %v", r.Problems, err)
			}
			p, seconds := r.Problems[0], 0.0
			_, estimate, _ := strings.Cut(p.Text, "writes would stop for about ")
			if _, err := fmt.Sscan(estimate, &seconds); err != nil || p.Verdict != want ||
				strings.Contains(p.Text, "disk") {
				t.Fatalf("with %d B/s, want %v and an estimate: %+v", rate, want, p)
			}
			if seconds > time.Minute.Seconds() {
				return
			}
			w.Kill(other)
			began := time.Now()
			for w.Node(primary).Set(t.Context(), sickKey, nil) != nil &&
				time.Since(began) < 2*time.Minute {
				time.Sleep(100 * time.Millisecond)
			}
			if took := time.Since(began).Seconds(); took < seconds/2 || took > 2*seconds {
				t.Errorf("the recall has taken %.1f s, and the report said %v", took, seconds)
			}
		})
	}
}

// The pause before a burst is no time that the replica has needed.
func TestBurstIsNotSlowedForAFarReplica(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const home, far = 2, 1
		w := ward{t: t}
		w.Hosts = kvtest.NewHosts(t, 3, kvtest.WithNetwork(regions()),
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
				o.Zone, o.PrimaryZone, o.SidelineFar = "zone-"+o.ID, "zone-n3", true
			}))
		for i := range 12 { // the bursts begin at different times between two looks
			time.Sleep(8*time.Second + time.Duration(i)*20*time.Millisecond)
			w.has(far, cluster.Far)
			for range 8 {
				if took := w.set(home, 200<<10); took > 80*time.Millisecond {
					t.Fatalf("a write took %v", took)
				}
			}
		}
	})
}

// A replica that would have been left in the set also returns to it.
func TestReplicaReturnsBesideLargeValues(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		own, other int64 // bytes a second
		small      time.Duration
	}{
		"nothing else":        {150 << 10, 150 << 10, 0},
		"a little less quick": {200 << 10, 240 << 10, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWard(t, nil, func(t *testing.T, w ward) {
				primary, other, sick := w.apart()
				w.HangDisk(sick)
				w.write(primary, 800*time.Millisecond)
				w.HealDisk(sick)
				from := cluster.NodeID(kvtest.ID(primary))
				w.Network.Rate(from, cluster.NodeID(kvtest.ID(sick)), c.own)
				w.Network.Rate(from, cluster.NodeID(kvtest.ID(other)), c.other)
				for began := time.Now(); len(w.group(primary).InSync()) < 3; {
					if time.Since(began) > time.Minute {
						t.Fatalf("it stays out: %v", w.group(primary))
					}
					w.set(primary, 300<<10)
					w.write(primary, c.small)
				}
			})
		})
	}
}

// set writes a value of a size, and returns how long that took.
func (w ward) set(through, size int) time.Duration {
	w.t.Helper()
	began := time.Now()
	if err := w.Node(through).Set(w.t.Context(), sickKey, make([]byte, size)); err != nil {
		w.t.Fatal(err)
	}
	return time.Since(began)
}

func TestHungDiskIsReplaced(t *testing.T) {
	testkit.Slow(t)
	soon := func(_ int, o *kvhost.Options) { o.GoneAfter = 5 * time.Second }
	inWard(t, soon, func(t *testing.T, w ward) {
		spare := w.Add()
		primary, _, sick := w.apart()
		w.HangDisk(sick)
		if w.write(primary, 5*time.Second); len(w.group(primary).Members) != 3 {
			t.Fatalf("before GoneAfter: %v", w.group(primary))
		}
		w.write(primary, 15*time.Second)
		w.has(spare, cluster.Well)
		if _, stays := w.group(primary).Member(cluster.NodeID(kvtest.ID(sick))); stays {
			t.Errorf("the hung copy stays: %v", w.group(primary))
		}
		if !w.Host(spare).Coordinator().Status().Votes {
			t.Error("the spare host has no vote")
		}
	})
}

func TestFormerPrimaryWithAHungDiskForwards(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		sick, _, other := w.apart()
		w.HangDisk(sick)
		if err := w.Node(sick).Set(t.Context(), sickKey, nil); err != nil &&
			!errors.Is(err, kv.ErrUnconfirmed) {
			t.Fatal(err)
		}
		w.write(other, 3*time.Second)
		if err := w.Node(sick).Set(t.Context(), sickKey, []byte("v")); err != nil {
			t.Errorf("a write: %v", err)
		}
		if v, err := w.Node(sick).Get(t.Context(), sickKey, kv.Linearizable()); string(v) != "v" {
			t.Errorf("a read: got %q, %v", v, err)
		}
	})
}
