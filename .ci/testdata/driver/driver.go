// Package driver starts hosts as processes, and gives them orders.
package driver

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"time"
)

// FreePeers returns a peer with a free port for each ID.
func FreePeers(ids []string) (peers []string) {
	for _, id := range ids {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(err)
		defer l.Close()
		peers = append(peers, id+"="+l.Addr().String())
	}
	return peers
}

// Host is a process that answers each line of its input with one line.
type Host struct {
	Name string
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Scanner
}

// Start runs a program with the arguments host DIR ID PEER….
func Start(program, dir, id string, peers []string) Host {
	cmd := exec.Command(program, append([]string{"host", dir, id}, peers...)...)
	cmd.Stderr = os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	must(errors.Join(errIn, errOut, cmd.Start()))
	return Host{id, cmd, in, bufio.NewScanner(out)}
}

// Ask returns the answer to an order, or "" if the host has ended.
func (h Host) Ask(order string) string {
	began := time.Now()
	fmt.Fprintln(h.in, order)
	h.out.Scan()
	log.Printf("%s on %s, after %v: %s", order, h.Name, time.Since(began), h.out.Text())
	return h.out.Text()
}

// Expect panics unless the host gives that answer.
func (h Host) Expect(order, want string) {
	if got := h.Ask(order); got != want {
		log.Panicf("%s on %s: got %s, want %s", order, h.Name, got, want)
	}
}

// Kill ends the process, and waits for it.
func (h Host) Kill() { _, _ = h.cmd.Process.Kill(), h.cmd.Wait() }

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
