package kvctl

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
)

// open opens a file, or the standard input for "-".
func (c *console) open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name != "-" {
		return os.Open(name)
	}
	c.inputTaken = true
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() { // as in confirm, only the end of the process interrupts this read
		defer stop()
		_, err := io.Copy(w, c.in)
		w.CloseWithError(err)
	}()
	return r, nil
}

// readValue reads a file, or the standard input for "-". It refuses more than a value can hold.
func (c *console) readValue(ctx context.Context, name string) ([]byte, error) {
	f, err := c.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	value, err := io.ReadAll(io.LimitReader(f, kv.MaxValueSize+1))
	if len(value) > kv.MaxValueSize {
		return nil, fmt.Errorf("a value has at most %d MiB", kv.MaxValueSize>>20)
	}
	return value, err
}

// isDir reports whether a path leads to a directory.
func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// pathExists reports whether anything has the path, even a broken link.
func pathExists(parts ...string) bool {
	_, err := os.Lstat(filepath.Join(parts...))
	return err == nil
}
