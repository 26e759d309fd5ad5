// Generate writes what a release leaves on the disk: see the script beside it, which builds it
// against that release. It uses only what the first release exported, so that it compiles against
// any.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
)

func main() {
	log.SetFlags(0)
	if dir := os.Getenv(childEnv); dir != "" {
		child(dir)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	tmp, err := os.MkdirTemp("", "generate")
	check(err)
	defer os.RemoveAll(tmp)
	out := os.Args[1]
	standalone(ctx, tmp, out)
	killed(ctx, tmp, out)
	group(ctx, tmp, out)
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// standalone is a node that was closed, a full backup of it from before its last writes, and an
// incremental one from after them.
func standalone(ctx context.Context, tmp, out string) {
	dir, backups := filepath.Join(tmp, "standalone"), filepath.Join(tmp, "backups")
	check(os.Mkdir(backups, 0o700))
	n, err := kv.Open(ctx, kv.Options{Dir: dir})
	check(err)
	c := newContent(n)
	c.first(ctx)
	since := backup(ctx, n, filepath.Join(backups, "full"), kv.Version{})
	c.write(ctx, filepath.Join(out, "full.txt"))
	check(n.Close())
	n, err = kv.Open(ctx, kv.Options{Dir: dir}) // a second reign
	check(err)
	c.n = n
	c.second(ctx)
	backup(ctx, n, filepath.Join(backups, "incremental"), since)
	c.write(ctx, filepath.Join(out, "standalone.txt"))
	check(n.Close())
	check(pack(dir, filepath.Join(out, "standalone.tar.gz")))
	check(pack(backups, filepath.Join(out, "backups.tar.gz")))
}

func backup(ctx context.Context, n *kv.Node, name string, since kv.Version) kv.Version {
	f, err := os.Create(name)
	check(err)
	v, err := n.Backup(ctx, f, since)
	check(errors.Join(err, f.Close()))
	check(os.WriteFile(name+".version", []byte(v.String()), 0o600))
	return v
}

// content writes to a node, and knows what was deleted. Expiries are of two kinds: minutes after
// the writing, when the node is closed, and 2100.
type content struct {
	n       *kv.Node
	deleted map[string]bool
	soon    time.Time
}

var far = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

func newContent(n *kv.Node) *content {
	return &content{n: n, deleted: map[string]bool{}, soon: time.Now().Add(10 * time.Minute)}
}

func (c *content) set(ctx context.Context, key string, value []byte, opts ...kv.WriteOption) {
	check(c.n.Set(ctx, []byte(key), value, opts...))
	delete(c.deleted, key)
}

func (c *content) delete(ctx context.Context, key string) {
	check(c.n.Delete(ctx, []byte(key)))
	c.deleted[key] = true
}

// text is size bytes that say whose they are, again and again, so that an archive of them is small.
func text(key string, size int) []byte {
	line := fmt.Sprintf("%q of %d bytes\n", key, size)
	b := make([]byte, 0, size+len(line))
	for len(b) < size {
		b = append(b, line...)
	}
	return b[:size]
}

// first writes values of all sizes: those above 4 KiB lie in the value log.
func (c *content) first(ctx context.Context) {
	for i := range 120 {
		key := fmt.Sprintf("short/%03d", i)
		c.set(ctx, key, text(key, i))
	}
	for _, size := range []int{4095, 4096, 4097, 5000, 9000, 20_000, 65_537, 300_000} {
		key := fmt.Sprintf("long/%d", size)
		c.set(ctx, key, text(key, size))
	}
	c.set(ctx, "long/overwritten", text("old", 30_000))
	c.set(ctx, "long/deleted", text("old", 30_000))
	c.set(ctx, "\x00\xff {binary}\n", []byte{0, 0, 0})
	c.set(ctx, "expires/kept", []byte("a value"), kv.ExpireAt(far))
	c.set(ctx, "expires/taken off", []byte("a value"), kv.ExpireAt(c.soon))
	for i := range 10 {
		key := fmt.Sprintf("expires/far/%d", i)
		c.set(ctx, key, text(key, 1000*i), kv.ExpireAt(far.Add(time.Duration(i)*time.Millisecond)))
		key = fmt.Sprintf("expires/soon/%d", i)
		c.set(ctx, key, text(key, 1000*i), kv.ExpireAt(c.soon.Add(time.Duration(i)*time.Millisecond)))
	}
}

// second changes and deletes some of that, and adds a batch.
func (c *content) second(ctx context.Context) {
	for i := 0; i < 120; i += 5 {
		c.delete(ctx, fmt.Sprintf("short/%03d", i))
		key := fmt.Sprintf("short/%03d", i+1)
		c.set(ctx, key, text("new "+key, 50))
	}
	c.delete(ctx, "long/deleted")
	c.delete(ctx, "expires/far/9")
	c.set(ctx, "long/overwritten", text("new", 40_000))
	c.set(ctx, "expires/kept", []byte("another value"), kv.KeepTTL())
	c.set(ctx, "expires/taken off", []byte("another value"))
	c.set(ctx, "again", []byte("old"))
	c.delete(ctx, "again")
	c.set(ctx, "again", []byte("new"))
	var b kv.Batch
	for i := range 20 {
		key := fmt.Sprintf("batch/%02d", i)
		b.Set([]byte(key), text(key, 500*i))
	}
	_, err := c.n.Write(ctx, &b)
	check(err)
}
