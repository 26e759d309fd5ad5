package catchup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/bench/usage"
)

// Cluster is three hosts of this library, each in a process of its own.
type Cluster struct {
	config    Config
	network   *network
	processes [hosts]*process // nil while a host is down
	log       *os.File
}

var _ Store = (*Cluster)(nil)

// process is a running host.
type process struct {
	cmd      *exec.Cmd
	commands *json.Encoder
	answers  *json.Decoder
}

func hostName(i int) string { return string(rune('a' + i)) }

// StartCluster returns three hosts that are in sync. They all log to the file log.
func StartCluster(ctx context.Context, config Config, log *os.File) (_ *Cluster, err error) {
	c := &Cluster{config: config, log: log}
	if err := c.fill(ctx, c.dir(0)); err != nil {
		return nil, err
	}
	if c.network, err = newNetwork(ctx, config.Addrs); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	for i := range hosts {
		if err := c.start(ctx, i); err != nil {
			return nil, err
		}
	}
	if _, err := c.settle(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// Close kills the hosts.
func (c *Cluster) Close() {
	for i := range hosts {
		c.kill(i)
	}
	c.network.close()
}

func (c *Cluster) dir(i int) string { return filepath.Join(c.config.Dir, hostName(i)) }

// fill gives the first host its table.
func (c *Cluster) fill(ctx context.Context, dir string) error {
	data := c.config.Data
	if c.config.Prepared == "" {
		return data.load(ctx, dir)
	}
	kept := filepath.Join(c.config.Prepared, fmt.Sprintf("%dx%d", data.Records, data.NoteBytes))
	if _, err := os.Stat(kept); errors.Is(err, fs.ErrNotExist) {
		partial := kept + ".partial"
		if err := os.RemoveAll(partial); err != nil {
			return err
		}
		if err := data.load(ctx, partial); err != nil {
			return err
		}
		if err := os.Rename(partial, kept); err != nil {
			return err
		}
	}
	return os.CopyFS(dir, os.DirFS(kept))
}

// start starts the process of a host. The end of ctx kills it.
func (c *Cluster) start(ctx context.Context, i int) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, HostArg)
	cmd.Stderr = c.log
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
	c.processes[i] = &process{cmd, json.NewEncoder(in), json.NewDecoder(out)}
	config := hostConfig{Data: c.config.Data, ID: hostName(i), Dir: c.dir(i),
		Listen: c.network.behind[i]}
	for peer, addr := range c.network.front {
		config.Peers = append(config.Peers, hostName(peer)+"="+addr)
	}
	return c.processes[i].commands.Encode(config)
}

func (c *Cluster) kill(i int) {
	if p := c.processes[i]; p != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait() // it reports the kill
		c.processes[i] = nil
	}
}

func (c *Cluster) processorTime(i int) time.Duration {
	return usage.OfProcess(c.processes[i].cmd.Process.Pid)
}

func (c *Cluster) ask(i int, what command) (s state, err error) {
	p := c.processes[i]
	if err = p.commands.Encode(what); err == nil {
		err = p.answers.Decode(&s)
	}
	if err == nil && s.Error != "" {
		err = errors.New(s.Error)
	}
	if err != nil {
		return s, fmt.Errorf("host %s: %w", hostName(i), err)
	}
	return s, nil
}

// askAll asks all hosts at the same time.
func (c *Cluster) askAll(what command) (all [hosts]state, _ error) {
	var asking errgroup.Group
	for i := range hosts {
		asking.Go(func() (err error) {
			all[i], err = c.ask(i, what)
			return err
		})
	}
	return all, asking.Wait()
}

// settle waits until all hosts are in sync and have their key index. It returns the primary.
func (c *Cluster) settle(ctx context.Context) (primary int, _ error) {
	err := await(ctx, "all hosts are in sync", func() (bool, error) {
		all, err := c.askAll(command{})
		primary = slices.IndexFunc(all[:], func(s state) bool { return s.Leads })
		isBehind := func(s state) bool {
			return len(s.InSync) < hosts || !s.HasIndex || !s.Leads && !s.Follows
		}
		return primary >= 0 && !slices.ContainsFunc(all[:], isBehind), err
	})
	return primary, err
}

// awaitSuccessor waits until another host has replaced a primary, and returns that host and its
// state.
func (c *Cluster) awaitSuccessor(ctx context.Context, old int) (successor int, s state, _ error) {
	err := await(ctx, "another host leads", func() (_ bool, err error) {
		for _, successor = range []int{(old + 1) % hosts, (old + 2) % hosts} {
			if s, err = c.ask(successor, command{}); err != nil || s.Leads {
				return s.Leads, err
			}
		}
		return false, nil
	})
	return successor, s, err
}

// awaitReturn waits until a host that has left the in-sync set is back in it, in an epoch or a
// later one.
func (c *Cluster) awaitReturn(ctx context.Context, i int, epoch cluster.Epoch) (s state, _ error) {
	err := await(ctx, hostName(i)+" is in sync", func() (_ bool, err error) {
		s, err = c.ask(i, command{})
		hasData := s.Follows || s.Leads
		return hasData && s.Epoch >= epoch && slices.Contains(s.InSync, hostName(i)), err
	})
	return s, err
}
