package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// The programs beside this one.
const (
	today = "new-mixed"
	old   = "old-mixed"   // the last release
	older = "older-mixed" // the release below the floor
	kvctl = "kvctl"       // today's
)

func pathOf(program string) string { return filepath.Join(filepath.Dir(os.Args[0]), program) }

var peerIDs = []string{"a", "b", "c"}

// site has the processes of a story.
type site struct {
	dir       string
	peers     []string
	env       []string // for the processes that start from now on
	processes map[string]process
	counted   int            // see count
	loaded    map[string]int // the additions of each process that load and unload have seen
}

type process struct {
	*exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// story registers a story. Its processes end with it.
func story(name string, tell func(*site)) {
	stories[name] = func(dir string) {
		s := &site{dir: dir, processes: map[string]process{}, loaded: map[string]int{}}
		s.peers = freePeers()
		defer func() {
			for id := range s.processes {
				s.kill(id)
			}
		}()
		tell(s)
	}
}

func freePeers() (peers []string) {
	for _, id := range peerIDs {
		peers = append(peers, id+"="+reserveAddr())
	}
	return peers
}

// command ignores the caller's secret and token.
func (s *site) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(pathOf(program), args...)
	cmd.Env = append([]string{"HOME=" + s.dir}, s.env...)
	return cmd
}

func (s *site) start(id, program string) {
	log.Printf("%s starts as %s with %d variables", id, program, len(s.env))
	cmd := s.command(program, append([]string{"host", s.dir, id}, s.peers...)...)
	cmd.Stderr = os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	must(errors.Join(errIn, errOut, cmd.Start()))
	s.processes[id] = process{cmd, in, bufio.NewScanner(out)}
}

// found starts the three peers, and waits until they have the level of the first.
func (s *site) found(programs ...string) {
	for i, id := range peerIDs {
		s.start(id, programs[i])
	}
	s.settle()
	s.do("a", "risen")
}

func (s *site) stop(id string) {
	must(s.processes[id].in.Close())
	must(s.processes[id].Wait())
	delete(s.processes, id)
}

func (s *site) kill(id string) {
	_ = s.processes[id].Process.Kill()
	_ = s.processes[id].Wait()
	delete(s.processes, id)
}

// ask returns the answer to an order, or "" if the process has ended.
func (s *site) ask(id, order string) string {
	p, began := s.processes[id], time.Now()
	fmt.Fprintln(p.in, order)
	p.out.Scan()
	if order != "add" {
		log.Printf("%s on %s, after %v: %s", order, id, time.Since(began), p.out.Text())
	}
	return p.out.Text()
}

func (s *site) expect(id, order string, want any) {
	if got := s.ask(id, order); got != fmt.Sprint(want) {
		log.Panicf("%s on %s: got %s, want %v", order, id, got, want)
	}
}

// do gives orders that must succeed.
func (s *site) do(id string, orders ...string) {
	for _, order := range orders {
		s.expect(id, order, "ok")
	}
}

func (s *site) number(id, order string) int {
	n, err := strconv.Atoi(s.ask(id, order))
	must(err)
	return n
}

// fails gives an order whose error must have each of the texts.
func (s *site) fails(id, order string, texts ...string) {
	got := s.ask(id, order)
	for _, text := range texts {
		if !strings.HasPrefix(got, `"`) || !strings.Contains(got, text) {
			log.Panicf("%s on %s: got %s, want an error with %q", order, id, got, text)
		}
	}
}

// load starts the additions of a process. Its key must show all that it has made before.
func (s *site) load(id string) { s.expect(id, "load", s.loaded[id]) }

func (s *site) unload(id string) { s.loaded[id] += s.number(id, "unload") }

// count adds through each peer but those named. No call may fail, be lost, or count twice.
func (s *site) count(but ...string) {
	for turn := range 15 {
		if id := peerIDs[turn%3]; !slices.Contains(but, id) {
			s.counted++
			s.expect(id, "add", s.counted)
		}
	}
}

func (s *site) settle() {
	for _, id := range peerIDs {
		s.do(id, "ready")
	}
	s.count()
}

// replace is one step of a rolling restart.
func (s *site) replace(id, program string) {
	s.stop(id)
	s.count(id)
	s.start(id, program)
	s.settle()
}

// roles returns the primary of the only group, and its two replicas.
func (s *site) roles() (primary, second, third string) {
	i := slices.Index(peerIDs, s.ask("a", "primary"))
	return peerIDs[i], peerIDs[(i+1)%3], peerIDs[(i+2)%3]
}

// harm stops a replica for a while, and then kills the primary.
func (s *site) harm() {
	_, id, _ := s.roles()
	must(s.processes[id].Process.Signal(syscall.SIGSTOP))
	s.count(id)
	must(s.processes[id].Process.Signal(syscall.SIGCONT))
	time.Sleep(time.Second) // it learns that it is out of the in-sync set
	s.settle()

	id, _, _ = s.roles()
	program := filepath.Base(s.processes[id].Path)
	s.kill(id)
	s.count(id)
	s.start(id, program)
	s.settle()
}

// raise brings the cluster to the highest level that its peers know.
func (s *site) raise() {
	s.do("a", "raise")
	for _, id := range peerIDs {
		s.do(id, "risen")
	}
}
