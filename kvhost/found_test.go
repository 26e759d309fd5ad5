package kvhost

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testsize"
)

func TestPeerWithDataFoundsNoSecondCluster(t *testing.T) {
	testsize.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		time.Sleep(time.Second) // until each log says that all are in sync
		primary, second, left := c.roles()
		c.kill(left)
		c.count(primary, 1)
		c.kill(primary, second)
		must(c.T, os.RemoveAll(filepath.Join(c.options(primary).Dir, voterDir)))
		must(c.T, os.RemoveAll(c.options(second).Dir))
		must(c.T, c.open(c.options(primary)).Close()) // a restart must not make it forget
		c.open(c.options(second))
		fails(c.T, c.open(c.options(primary)).Ready(c.within(15*time.Second)), kv.ErrNoQuorum)

		fails(c.T, c.open(c.options(left)).Ready(c.within(time.Minute)), consensus.ErrMajorityLost)
		must(c.T, c.up[left].Close())
		must(c.T, Recover(c.Context(), c.options(left).Dir))
		c.start(left)
		c.count(left, 2)
	})
}

// Two peers lose their disks, and return while the survivor is down.
func TestWaitForAllPeersFoundsNoSecondCluster(t *testing.T) {
	testsize.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.WaitForAllPeers = true }
		c.start("a", "b", "c")
		c.count("a", 1)
		time.Sleep(time.Second) // until each log says that all are in sync
		c.kill("a", "b", "c")
		c.loseDisk("a", "b")
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("a")).Ready(c.within(10*time.Second)), kv.ErrNoQuorum, "c:1")

		fails(c.T, c.open(c.options("c")).Ready(c.within(time.Minute)), consensus.ErrMajorityLost)
		must(c.T, c.up["c"].Close())
		must(c.T, Recover(c.Context(), c.options("c").Dir))
		c.start("c")
		c.count("c", 2)
	})
}

// Only founding needs all peers.
func TestWaitForAllPeersWaitsOnce(t *testing.T) {
	testsize.Slow(t)
	withHosts(t, func(c *hosts) {
		var log foundingLog
		c.adjust = func(o *Options) { o.WaitForAllPeers, o.Logger = true, log.logger() }
		c.open(c.options("b"))
		fails(c.T, c.open(c.options("a")).Ready(c.within(5*time.Second)), kv.ErrNoQuorum, "c:1")
		c.start("c")
		for _, h := range c.up {
			must(c.T, h.Ready(c.within(time.Minute)))
		}
		c.count("a", 1)
		c.kill("a", "b", "c")
		c.start("a", "b")
		c.count("a", 2)
		if text := log.String(); text != "" {
			c.Errorf("a warning, although all peers were there: %s", text)
		}
	})
}

func TestFoundingWithoutAPeerWarns(t *testing.T) {
	withHosts(t, func(c *hosts) {
		var log foundingLog
		c.adjust = func(o *Options) { o.Logger = log.logger() }
		c.start("a", "b")
		c.count("a", 1)
		if text := log.String(); !strings.Contains(text, "[WARN]") ||
			!strings.Contains(text, `\"c\"`) {
			c.Errorf("no warning names the option and the peer: %q", text)
		}
	})
}

// foundingLog keeps the lines of a log that name WaitForAllPeers.
type foundingLog struct {
	mu   sync.Mutex
	text string
}

func (l *foundingLog) logger() hclog.Logger { return hclog.New(&hclog.LoggerOptions{Output: l}) }

func (l *foundingLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(line), "WaitForAllPeers") {
		l.text += string(line)
	}
	return len(line), nil
}

func (l *foundingLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}
