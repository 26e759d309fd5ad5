package vlog

import (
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
