package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hessonite/kv"
)

const (
	// childEnv tells a process to write into that directory until it is killed.
	childEnv = "GENERATE_CHILD"
	writers  = 4
	kills    = 600 // acknowledged writes, after which it is
)

// step is the i-th write of a writer. Values of each fifth lie in the value log; each seventh
// deletes.
func step(writer, i int) (key string, value []byte) {
	key = fmt.Sprintf("writer/%d/%02d", writer, i*7%40)
	switch {
	case i%7 == 6:
		return key, nil
	case i%5 == 4:
		return key, text(fmt.Sprint(key, " by write ", i), 4000+50*i)
	}
	return key, text(fmt.Sprint(key, " by write ", i), 1+i%90)
}

func child(dir string) {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Dir: dir})
	check(err)
	var wg sync.WaitGroup
	var mu sync.Mutex
	for w := range writers {
		wg.Go(func() {
			for i := 0; ; i++ {
				key, value := step(w, i)
				if value == nil {
					check(n.Delete(ctx, []byte(key)))
				} else {
					check(n.Set(ctx, []byte(key), value))
				}
				mu.Lock()
				fmt.Println("done", w, i)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

// killed is the directory of a node that was killed while it wrote, after some life as a node that
// was closed. What is expected of it is what this release finds there, which has to be all that was
// acknowledged.
func killed(ctx context.Context, tmp, out string) {
	dir := filepath.Join(tmp, "killed")
	n, err := kv.Open(ctx, kv.Options{Dir: dir})
	check(err)
	c := newContent(n)
	c.first(ctx)
	check(n.Close())

	exe, err := os.Executable()
	check(err)
	cmd := exec.CommandContext(ctx, exe)
	cmd.Env = append(os.Environ(), childEnv+"="+dir)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	check(err)
	check(cmd.Start())
	var last [writers]int // that was acknowledged
	total := 0
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		var w, i int
		if _, err := fmt.Sscanf(lines.Text(), "done %d %d", &w, &i); err != nil {
			break // cut short
		}
		last[w] = i
		if total++; total == kills {
			check(cmd.Process.Kill())
		}
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		check(fmt.Errorf("the process was not killed: %v", err))
	}
	check(pack(dir, filepath.Join(out, "killed.tar.gz")))

	copied := filepath.Join(tmp, "copied")
	copyDir(dir, copied)
	c.n, err = kv.Open(ctx, kv.Options{Dir: copied})
	check(err)
	for w := range writers {
		c.acknowledged(ctx, w, last[w])
	}
	c.write(ctx, filepath.Join(out, "killed.txt"))
	check(c.n.Close())
}

// acknowledged checks that what a writer was told is there. The write after the last may be there
// too.
func (c *content) acknowledged(ctx context.Context, writer, last int) {
	want := map[string][]byte{}
	for i := range last + 1 {
		key, value := step(writer, i)
		want[key] = value
	}
	open, next := step(writer, last+1)
	for key, value := range want {
		got, err := c.n.Get(ctx, []byte(key))
		if err != nil {
			got = nil
		}
		if string(got) != string(value) && (key != open || string(got) != string(next)) {
			check(fmt.Errorf("%s holds %.50q (%v), not %.50q", key, got, err, value))
		}
		if got == nil {
			c.deleted[key] = true
		}
	}
}
