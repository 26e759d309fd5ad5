package vlog

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// FreeBlocks frees the blocks of a value log that holds no live value, except for the first block.
func FreeBlocks(f *os.File) {
	const block = 4 << 10
	if info, err := f.Stat(); err == nil && info.Size() > block {
		_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE,
			block, info.Size()-block)
	}
}

// dataEnd returns an offset from which on a log has only holes.
func dataEnd(path string) (end int64) {
	f, err := os.Open(path)
	if err != nil {
		return math.MaxUint32
	}
	defer f.Close()
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return end
		}
		if err == nil {
			end, err = f.Seek(data, unix.SEEK_HOLE)
		}
		if err != nil || end <= data {
			return math.MaxUint32
		}
	}
}
