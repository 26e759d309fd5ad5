package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var fills = flag.Int("fills", testkit.BySize(5, 10, 100),
	"how often TestSuddenlyFull fills the disk")

// Another program takes all free blocks at once, while Badger writes to its mapped logs. The node's
// process gets an error, and no signal.
func TestSuddenlyFull(t *testing.T) {
	if *nodeDir != "" {
		err := writeUntilFull(*nodeDir)
		if err != nil && !errors.Is(err, kv.ErrDisk) && !errors.Is(err, kv.ErrFull) {
			fail(err)
		}
		return
	}
	rnd := rand.New(rand.NewPCG(seed(t), 0))
	v, err := newVolume(t, filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Log("left out, because no file system can be mounted here:", err)
		return
	}
	for i := range *fills {
		fillDuringWrites(t, v, fmt.Sprint("node", i), time.Duration(rnd.IntN(50))*time.Millisecond)
	}
}

// fillDuringWrites starts a node, and fills the disk that long after the node's first write.
func fillDuringWrites(t *testing.T, v *volume, name string, after time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	node := v.startNode(ctx, t, name)
	node.lines.Scan()
	time.Sleep(after)
	full := v.fill()
	for node.lines.Scan() { // until the node ends
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node has ended with %v: %.300s", err, &node.said)
	}
	must(t, errors.Join(full, v.free()))
}

// writeUntilFull is the node's process. It writes less than a memtable holds, because nothing can
// reserve the space of a file that Badger is about to create.
func writeUntilFull(dir string) error {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Dir: dir, Sync: kv.SyncNever})
	for i := 0; err == nil && i < 30; i++ {
		var b kv.Batch
		for k := range 400 {
			b.Set(fmt.Append(nil, "{k}", i, k), make([]byte, []int{100, 4000}[k%2]))
		}
		_, err = n.Write(ctx, &b)
		fmt.Println(i)
	}
	time.Sleep(200 * time.Millisecond) // Badger gets the last writes
	return err
}
