package main

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
)

// hostEnv makes a process of this test binary one of the three hosts.
const hostEnv = "HELLO_TEST_HOST"

func TestMain(m *testing.M) {
	if os.Getenv(hostEnv) != "" {
		main()
	}
	m.Run()
}

// start runs a host, and returns a function that waits for the next balance that it prints.
func start(t *testing.T, dir string, args ...string) (*exec.Cmd, func() int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), hostEnv+"=1")
	out, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	lines := bufio.NewScanner(out)
	return cmd, func() int {
		for lines.Scan() {
			t.Log(lines.Text())
			_, balance, _ := strings.Cut(lines.Text(), "bob has ")
			if n, err := strconv.Atoi(balance); err == nil {
				return n
			}
		}
		t.Fatalf("%s printed no balance", args[0])
		return 0
	}
}

// As the README says: three hosts transfer, and two go on when the third is killed.
func TestTwoHostsGoOn(t *testing.T) {
	dir, a, b, c := t.TempDir(), "a="+testport.Addr(t), "b="+testport.Addr(t), "c="+testport.Addr(t)
	victim, nextOfA := start(t, dir, "a", a, b, c)
	_, nextOfB := start(t, dir, "b", a, b, c)
	_, nextOfC := start(t, dir, "c", a, b, c)
	before := max(nextOfA(), nextOfB(), nextOfC())
	if before < 3*7 || before%7 != 0 {
		t.Fatalf("after three transfers bob has %d", before)
	}
	if err := victim.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	for nextOfB() < before+4*7 {
	}
}
