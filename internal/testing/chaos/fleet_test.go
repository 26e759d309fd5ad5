//go:build unix

package chaos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
)

// fleet is a cluster of processes.
type fleet struct {
	t     testing.TB
	procs []*proc
	links map[[2]int]*proxy // by who dials whom
}

// proc is one process, over all its lives.
type proc struct {
	program string // "": this test binary
	raceLog string // where it reports data races; "": on standard error

	mu      sync.Mutex
	arg     childArg // of its present life; its ID changes when it is replaced
	cmd     *exec.Cmd
	client  *rpc.Client
	more    []*rpc.Client // connections of those who do not look whether the process is stopped
	stopped bool          // by SIGSTOP
	breaker breaker
	exited  chan struct{}
}

var (
	errDown    = errors.New("the process is down")
	errRefused = errors.New("the process was refused something, and has ended")
	errDamaged = errors.New("the process has damaged data, and has ended")
)

func newFleet(t testing.TB, n int) *fleet {
	t.Helper()
	f := &fleet{t: t, links: map[[2]int]*proxy{}}
	dir := t.TempDir()
	var peers []consensus.Peer
	for i := range n {
		peers = append(peers, consensus.Peer{ID: procID(i), Addr: testport.Addr(t)})
	}
	t.Cleanup(f.close)
	for i, p := range peers {
		a := &f.addProc(dir).arg
		a.Addr, a.Peers, a.Via = p.Addr, peers, map[string]string{}
		for j, q := range peers {
			if i == j {
				continue
			}
			l, err := newProxy(q.Addr)
			must(t, err)
			f.links[[2]int{i, j}] = l
			a.Via[q.Addr] = l.l.Addr().String()
		}
	}
	for _, p := range f.procs {
		must(t, p.start())
	}
	return f
}

// procID returns the ID with which the i-th process begins.
func procID(i int) string { return fmt.Sprint("n", i+1) }

// addProc prepares another process, with a directory of its own in dir. It does not start it.
func (f *fleet) addProc(dir string) *proc {
	id := procID(len(f.procs))
	p := &proc{arg: childArg{ID: id, Control: testport.Addr(f.t), Dir: filepath.Join(dir, id)}}
	must(f.t, os.MkdirAll(p.arg.Dir, 0o700))
	f.procs = append(f.procs, p)
	return p
}

// id is the process's present ID.
func (p *proc) id() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.arg.ID
}

var must = testkit.Must

// start begins a life of the process, and waits until it can be asked.
func (p *proc) start() error {
	p.mu.Lock()
	arg, err := json.Marshal(p.arg)
	p.mu.Unlock()
	if err != nil {
		return err
	}
	cmd := exec.Command(cmp.Or(p.program, os.Args[0]))
	race := os.Getenv("GORACE") + " atexit_sleep_ms=0" // by default an exit takes a second
	if p.raceLog != "" {
		race += " exitcode=0 log_path=" + p.raceLog
	}
	// Hosts that know each other by name refuse to start without a secret.
	const secret = "ec4befc18bbbdc99237da41c7c780401a2ae4d29a7f1f600aed9683582171e7c"
	cmd.Env = append(os.Environ(), childEnv+"="+string(arg), "GORACE="+race,
		"HESSONITE_SECRET="+secret)
	cmd.Stderr = os.Stderr
	if _, err := cmd.StdinPipe(); err != nil { // see endWithParent; Wait closes it
		return err
	}
	if err := p.breaker.begin(cmd, p.arg.Dir); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		p.breaker.drop()
		return err
	}
	p.breaker.serve(cmd.Process.Pid)
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	p.mu.Lock()
	p.cmd, p.exited, p.stopped = cmd, exited, false
	p.mu.Unlock()
	deadline := time.After(time.Minute)
	for {
		c, err := rpc.Dial("tcp", p.arg.Control)
		if err == nil {
			var more []*rpc.Client
			for range 8 {
				if c, err := rpc.Dial("tcp", p.arg.Control); err == nil {
					more = append(more, c)
				}
			}
			p.mu.Lock()
			p.client, p.more = c, more
			p.mu.Unlock()
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-exited:
			switch code := cmd.ProcessState.ExitCode(); code {
			case refusal:
				return fmt.Errorf("%w: %s", errRefused, p.id())
			case damaged:
				return fmt.Errorf("%w: %s", errDamaged, p.id())
			default:
				return fmt.Errorf("%s crashed while it was started: %d", p.id(), code)
			}
		case <-deadline:
			_ = cmd.Process.Signal(syscall.SIGQUIT) // it shows its goroutines
			<-exited
			return fmt.Errorf("%s cannot be asked: %w", p.id(), err)
		}
	}
}

// signal sends the process a signal.
func (p *proc) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(s)
		p.stopped = s == syscall.SIGSTOP
	}
}

// ended reports whether the process is gone, though nobody has killed it.
func (p *proc) ended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// kill ends the process at once, and waits until it is gone.
func (p *proc) kill() {
	p.signal(syscall.SIGKILL)
	_ = p.gone()
}

// gone waits until the process has ended. One that does not is made to show its goroutines, and
// killed.
func (p *proc) gone() error {
	p.mu.Lock()
	exited, c := p.exited, p.client
	p.mu.Unlock()
	var err error
	if exited != nil {
		select {
		case <-exited:
		case <-time.After(30 * time.Second):
			err = fmt.Errorf("%s does not end", p.id())
			p.signal(syscall.SIGQUIT)
			<-exited
		}
	}
	p.mu.Lock()
	all := append(p.more, c)
	p.cmd, p.client, p.more = nil, nil, nil
	p.mu.Unlock()
	for _, c := range all {
		if c != nil {
			_ = c.Close()
		}
	}
	return err
}

// call asks the process, and gives up after a while: it may be stopped.
func (p *proc) call(method string, arg, reply any, patience time.Duration) error {
	p.mu.Lock()
	c := p.client
	p.mu.Unlock()
	return callOn(c, p.id(), method, arg, reply, patience)
}

// lines says whether the process is stopped, and by which connections it can be asked all the same.
func (p *proc) lines() (stopped bool, more []*rpc.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped, p.more
}

func callOn(c *rpc.Client, id, method string, arg, reply any, patience time.Duration) error {
	if c == nil {
		return errDown
	}
	call := c.Go("Node."+method, arg, reply, make(chan *rpc.Call, 1))
	t := time.NewTimer(patience)
	defer t.Stop()
	select {
	case <-call.Done:
		return call.Error
	case <-t.C:
		return fmt.Errorf("%s does not answer", id)
	}
}

func (p *proc) state() (State, error) {
	s := new(State)
	err := p.call("State", 0, s, 2*time.Second)
	if err != nil {
		return State{}, err // what arrives later is not looked at
	}
	return *s, nil
}

// primary is the index of the process that says that it can write, or -1.
func (f *fleet) primary() int {
	for i, p := range f.procs {
		if s, err := p.state(); err == nil && s.CanWrite {
			return i
		}
	}
	return -1
}

// settled waits until every process leads or follows, all in sync.
func (f *fleet) settled(patience time.Duration) {
	f.t.Helper()
	var last []string
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		last = nil
		leads, follows, inSync := 0, 0, 0
		for _, p := range f.procs {
			s, err := p.state()
			last = append(last, fmt.Sprintf("%s: %+v %v", p.id(), s, err))
			switch {
			case err == nil && s.State == "Primary" && s.CanWrite:
				leads, inSync = leads+1, s.InSync
			case err == nil && s.State == "Following":
				follows++
			case err == nil && s.State == "Unassigned": // forgotten by mistake, while it was stopped
				_ = p.call("Order", Order{Kind: "join", Timeout: 10 * time.Second}, new(int), 11*time.Second)
			}
		}
		if leads == 1 && follows == len(f.procs)-1 && inSync == follows {
			return
		}
	}
	for _, s := range last {
		f.t.Log(s)
	}
	f.t.Fatalf("not at rest after %v", patience)
}

// same verifies that all processes hold the same, and returns it.
func (f *fleet) same(patience time.Duration) map[string]string {
	f.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		first, differs := map[string]string(nil), ""
		for i, p := range f.procs {
			got := map[string]string{}
			must(f.t, p.call("Dump", 0, &got, time.Minute))
			if i == 0 {
				first = got
				continue
			}
			for k := range first {
				if got[k] != first[k] {
					differs = fmt.Sprintf("%q is %q on n1, and %q on %s", k, first[k], got[k], p.id())
				}
			}
			if differs == "" && len(got) != len(first) {
				differs = fmt.Sprintf("n1 holds %d keys, %s %d", len(first), p.id(), len(got))
			}
		}
		if differs == "" {
			return first
		}
		if time.Now().After(end) {
			f.t.Fatalf("the copies differ: %s", differs)
		}
	}
}

func (f *fleet) close() {
	if f.t.Failed() {
		for _, p := range f.procs {
			stopped, _ := p.lines()
			if _, err := p.state(); err != nil && !errors.Is(err, errDown) && !stopped && !p.ended() {
				f.t.Logf("%s hangs, and shows its goroutines", p.id())
				p.signal(syscall.SIGQUIT)
				_ = p.gone()
			}
		}
		for _, p := range f.procs {
			b, _ := os.ReadFile(filepath.Join(p.arg.Dir, "log"))
			f.t.Logf("the end of the log of %s:\n%s", p.id(), b[max(0, len(b)-4000):])
		}
	}
	for _, p := range f.procs {
		p.kill()
	}
	for _, l := range f.links {
		l.close()
	}
}
