package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// memberArg is the argument that makes this program a member.
const memberArg = "member"

// scratch is a temporary directory that goes away even if this process is killed. A shell removes
// it when a pipe ends, which this process and all members hold open.
type scratch struct {
	dir     string
	pipe    *os.File
	janitor *exec.Cmd
	peers   string // the program of the peers, if it was built beforehand
}

func newScratch() (*scratch, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	dir, err := os.MkdirTemp("", "kvbench-")
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	janitor := exec.Command("sh", "-c", `trap '' HUP INT TERM; cat; rm -rf -- "$0"`, dir)
	janitor.Stdin = r
	if err := janitor.Start(); err != nil {
		return nil, errors.Join(err, w.Close(), os.Remove(dir))
	}
	return &scratch{dir: dir, pipe: w, janitor: janitor}, nil
}

// close must follow the end of all members.
func (s *scratch) close() error { return errors.Join(s.pipe.Close(), s.janitor.Wait()) }

// program returns the executable for the members of a store. It builds that of the peers once.
func (s *scratch) program(ctx context.Context, store string) (string, error) {
	if store == laneKV {
		return os.Executable()
	}
	if s.peers != "" {
		return s.peers, nil
	}
	path := filepath.Join(s.dir, "peers")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	build := exec.CommandContext(ctx, "go", "build", "-C", "peers", "-o", path, ".")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build ./peers, from internal/bench: %w\n%s", err, out)
	}
	return path, nil
}

// process is a running member.
type process struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

func (p *process) ask(o member.Order) (r member.Report, err error) {
	if err = json.NewEncoder(p.in).Encode(o); err == nil {
		err = p.out.Decode(&r)
	}
	if err != nil {
		err = fmt.Errorf("a member did not answer %q: %w", o.Do, err)
	}
	return r, err
}

// trio is the three members of a cluster.
type trio struct {
	members []*process
	dir     string
	ports   []io.Closer
	cancel  func()
}

// start starts the members of c.Store. The end of ctx kills them, which ends every wait for them.
func (s *scratch) start(ctx context.Context, c member.Config) (*trio, error) {
	return s.startBehind(ctx, c, nil)
}

// startBehind is start with proxies between the members, unless n is nil. The caller closes n.
func (s *scratch) startBehind(ctx context.Context, c member.Config, n *links) (_ *trio, err error) {
	program, err := s.program(ctx, c.Store)
	if err != nil {
		return nil, err
	}
	t := &trio{}
	if t.dir, err = os.MkdirTemp(s.dir, c.Store); err != nil {
		return nil, err
	}
	ctx, t.cancel = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			err = errors.Join(err, t.stop())
		}
	}()
	for i := range c.Addrs {
		if c.Addrs[i], err = t.reserve(); err != nil {
			return nil, err
		}
	}
	var behind [member.Hosts]string
	if n != nil {
		for i := range behind {
			if behind[i], err = t.reserve(); err != nil {
				return nil, err
			}
		}
		if err := n.open(c.Addrs, behind); err != nil {
			return nil, err
		}
	}
	for i := range member.Hosts {
		c.Host = i
		c.Dir = filepath.Join(t.dir, member.Name(i))
		c.Listen = behind[i]
		if c.ClientAddr, err = t.reserve(); err != nil {
			return nil, err
		}
		cmd := exec.CommandContext(ctx, program, memberArg)
		cmd.Stderr, cmd.ExtraFiles = os.Stderr, []*os.File{s.pipe}
		if c.OwnDisk {
			cmd.SysProcAttr = member.OwnMounts()
		}
		if err := t.add(cmd, c); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (t *trio) add(cmd *exec.Cmd, c member.Config) error {
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	t.members = append(t.members, &process{cmd, in, json.NewDecoder(out)})
	return json.NewEncoder(in).Encode(c)
}

// reserve finds a free address as package testport does: below the ports that the kernel picks,
// and with the UDP port of the same number as a lock.
func (t *trio) reserve() (string, error) {
	for range 1000 {
		addr := fmt.Sprint("127.0.0.1:", 20_000+rand.IntN(12_000))
		lock, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		t.ports = append(t.ports, lock)
		if l, err := net.Listen("tcp", addr); err == nil {
			return addr, l.Close()
		}
	}
	return "", errors.New("no port is free")
}

// stop kills the members, and removes their data.
func (t *trio) stop() error {
	t.cancel()
	for _, p := range t.members {
		_ = p.cmd.Wait() // it reports the kill
	}
	for _, lock := range t.ports {
		_ = lock.Close()
	}
	return os.RemoveAll(t.dir)
}

// byRole returns the members with the leader first.
func (t *trio) byRole(ctx context.Context) (sorted []*process, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = member.Await(ctx, func() error {
		for i, p := range t.members {
			r, err := p.ask(member.Order{Do: member.Leads})
			if err != nil {
				return err
			}
			if r.Leads {
				sorted = []*process{p, t.members[(i+1)%3], t.members[(i+2)%3]}
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return sorted, err
}

// cpuSeconds is the processor time of all members together, and of the servers that they have
// started, such as PostgreSQL.
func (t *trio) cpuSeconds() (sum float64) {
	children := map[string][]string{}
	all, _ := os.ReadDir("/proc")
	for _, e := range all {
		if f := procStat(e.Name()); len(f) > 1 {
			children[f[1]] = append(children[f[1]], e.Name())
		}
	}
	var pids []string
	for _, p := range t.members {
		pids = append(pids, strconv.Itoa(p.cmd.Process.Pid))
	}
	for ; len(pids) > 0; pids = append(pids[1:], children[pids[0]]...) {
		sum += cpuSecondsOf(pids[0])
	}
	return sum
}

// askEach gives the members their orders at the same time, and adds up their reports.
func askEach(members []*process, order func(i int) member.Order) (sum member.Report, _ error) {
	var all sync.WaitGroup
	reports, errs := make([]member.Report, len(members)), make([]error, len(members))
	for i, p := range members {
		all.Go(func() { reports[i], errs[i] = p.ask(order(i)) })
	}
	all.Wait()
	for _, r := range reports {
		sum.Add(r)
	}
	return sum, errors.Join(errs...)
}

func askAll(members []*process, o member.Order) (member.Report, error) {
	return askEach(members, func(int) member.Order { return o })
}

// procStat returns the fields of a process's file stat, from the third on, or none.
func procStat(pid string) []string {
	b, _ := os.ReadFile("/proc/" + pid + "/stat")
	// The second field, the name, may hold spaces; it ends with a parenthesis.
	return strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
}

// cpuSecondsOf is the processor time of a process, in steps of 10 ms; 0 where it cannot be read.
func cpuSecondsOf(pid string) float64 {
	f := procStat(pid)
	if len(f) < 13 {
		return 0
	}
	user, err1 := strconv.ParseFloat(f[11], 64)
	system, err2 := strconv.ParseFloat(f[12], 64)
	if err1 != nil || err2 != nil {
		return 0
	}
	return (user + system) / 100
}
