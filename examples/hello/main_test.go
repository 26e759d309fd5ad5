package main

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
)

// hostEnv makes a process of this test binary one of the three hosts.
const hostEnv = "HELLO_TEST_HOST"

func TestMain(m *testing.M) {
	if os.Getenv(hostEnv) != "" {
		main()
		return
	}
	m.Run()
}

// start runs a host, and sends the shop of each invoice that it prints.
func start(t *testing.T, dir string, shops chan<- string, args ...string) *exec.Cmd {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), hostEnv+"=1")
	out, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var reader sync.WaitGroup
	t.Cleanup(func() { reader.Wait(); _ = cmd.Wait() })
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			t.Log(lines.Text())
			if _, shop, ok := strings.Cut(lines.Text(), "an order of shop "); ok {
				select {
				case shops <- shop:
				case <-t.Context().Done():
				}
			}
		}
	})
	return cmd
}

func TestOneHostRunsAloneUntilASignal(t *testing.T) {
	shops := make(chan string)
	cmd := start(t, t.TempDir(), shops)
	select {
	case <-shops:
	case <-time.After(2 * time.Minute):
		t.Fatal("no invoice came")
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("main has not returned: %v", err)
	}
}

// As the README says: three hosts take orders, and two go on when the third is killed.
func TestTwoHostsGoOn(t *testing.T) {
	dir, a, b, c := t.TempDir(), "a="+testport.Addr(t), "b="+testport.Addr(t), "c="+testport.Addr(t)
	shops, deadline := make(chan string), time.After(2*time.Minute)
	await := func(missing map[string]int) {
		for len(missing) > 0 {
			select {
			case shop := <-shops:
				if missing[shop]--; missing[shop] <= 0 {
					delete(missing, shop)
				}
			case <-deadline:
				t.Fatalf("these invoices never came: %v", missing)
			}
		}
	}
	victim := start(t, dir, shops, "a", a, b, c)
	start(t, dir, shops, "b", a, b, c)
	start(t, dir, shops, "c", a, b, c)
	await(map[string]int{"a": 1, "b": 1, "c": 1})
	if err := victim.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await(map[string]int{"b": 3, "c": 3})
}
