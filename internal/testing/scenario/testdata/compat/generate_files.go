package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
)

// sizeRecord is where an archive keeps the length of a file. Most of a database's files end in
// zeros, which are not in the archive.
const sizeRecord = "HESSONITE.size"

// pack makes an archive of a directory. It depends on names and contents only.
func pack(dir, archive string) (err error) {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	w := tar.NewWriter(z)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		h := &tar.Header{Format: tar.FormatPAX, Name: filepath.ToSlash(name), Mode: 0o600, PAXRecords: map[string]string{sizeRecord: strconv.Itoa(len(b))}}
		b = bytes.TrimRight(b, "\x00")
		h.Size = int64(len(b))
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		_, err = w.Write(b)
		return err
	})
	return errors.Join(err, w.Close(), z.Close())
}

// write lists what the node holds, and what was deleted, a key a line: its version, the millisecond
// in which it expires (0: never), and the SHA-256 of its value.
func (c *content) write(ctx context.Context, name string) {
	lines := map[string]string{}
	for it, err := range c.n.Scan(ctx, nil) {
		check(err)
		expires := int64(0)
		if !it.ExpiresAt.IsZero() {
			expires = it.ExpiresAt.UnixMilli()
		}
		lines[string(it.Key)] = fmt.Sprintf("%v\t%d\t%x", it.Version, expires, sha256.Sum256(it.Value))
	}
	for key := range c.deleted {
		if _, ok := lines[key]; ok {
			check(fmt.Errorf("%q was deleted, and is there", key))
		}
		lines[key] = "deleted"
	}
	var out bytes.Buffer
	for _, key := range slices.Sorted(maps.Keys(lines)) {
		fmt.Fprintf(&out, "%q\t%s\n", key, lines[key])
	}
	check(os.WriteFile(name, out.Bytes(), 0o644))
}

// copyDir copies what is left of a process that was killed.
func copyDir(from, to string) { check(os.CopyFS(to, os.DirFS(from))) }
