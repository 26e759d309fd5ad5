package console

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv"
)

// Open opens a file, or the standard input for "-".
func (c *Console) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name != "-" {
		return os.Open(name)
	}
	c.inputTaken = true
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() { // as in Confirm, only the end of the process interrupts this read
		defer stop()
		_, err := io.Copy(w, c.In)
		w.CloseWithError(err)
	}()
	return r, nil
}

// ReadValue reads a file, or the standard input for "-". It refuses more than a value can hold.
func (c *Console) ReadValue(ctx context.Context, name string) ([]byte, error) {
	f, err := c.Open(ctx, name)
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

// IsDir reports whether a path leads to a directory.
func IsDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// PathExists reports whether anything has the path, even a broken link.
func PathExists(parts ...string) bool {
	_, err := os.Lstat(filepath.Join(parts...))
	return err == nil
}
