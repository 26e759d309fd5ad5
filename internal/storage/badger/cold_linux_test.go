//go:build heavy

package badger

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv/cluster"
)

// cachedBytes returns how much of the files the kernel has in its cache, after it was asked to
// forget them if forget is set.
func cachedBytes(t *testing.T, paths []string, forget bool) (n int) {
	for _, path := range paths {
		f, err := os.Open(path)
		check(t, err)
		info, err := f.Stat()
		check(t, err)
		if forget {
			check(t, f.Sync())
			check(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
		}
		data, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
		check(t, err)
		pages := make([]byte, (len(data)+os.Getpagesize()-1)/os.Getpagesize())
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&data[0])),
			uintptr(len(data)), uintptr(unsafe.Pointer(&pages[0])))
		if errno != 0 {
			t.Fatal(errno)
		}
		for _, p := range pages {
			n += int(p&1) * os.Getpagesize()
		}
		check(t, unix.Munmap(data))
		check(t, f.Close())
	}
	return n
}

// A lookup beyond memory fetches a few pages, and not a window of read-ahead.
func TestColdLookupReadsAFewPages(t *testing.T) {
	dir, err := os.MkdirTemp(diskTempDir, "cold")
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	e := openTest(t, Options{Dir: dir, MinFree: -1, Hooks: realSizes})
	keys, value := numbered("k%05d", 0, 12_000), strings.Repeat("v", 800)
	setAll(t, e, keys, value)
	o := e.o
	o.Hooks.QuickKeys = 1 // a count of the keys would map all pages
	check(t, e.Close())
	check(t, openTest(t, o).Close())
	e = openTest(t, o)
	tables := files(t, dir, "*.sst")
	before := cachedBytes(t, tables, true)
	var fetched []int
	for range 21 {
		key := []byte(keys[rand.IntN(len(keys))])
		if _, found, err := e.Get(cluster.KeySlot(key), key, nil); !found {
			t.Fatalf("lost %s: %v", key, err)
		}
		now := cachedBytes(t, tables, false)
		fetched, before = append(fetched, now-before), now
	}
	// Badger's own map can meet a page that the kernel has marked for read-ahead. That fetches one
	// window, so this goes by the median.
	if slices.Sort(fetched); fetched[len(fetched)/2] > 6*os.Getpagesize() {
		t.Errorf("the lookups have fetched %d bytes, want a few pages each", fetched)
	}
}
