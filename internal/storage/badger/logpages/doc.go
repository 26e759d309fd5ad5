// Package logpages prepares the pages that Badger's logs fill next, so that a flush writes little.
//
// Badger appends to sparse files through memory maps. That makes a flush slow in two ways:
//
//   - The kernel takes the appends for a sequential read, and caches the file in ever larger
//     pieces, up to 2 MiB. Each flush then writes a whole piece, for a commit of 300 bytes.
//   - Each new page needs a block, so the flush has to write the file system's own data too.
//
// This package changes no byte of a file, and nothing counts as flushed because of it. If it fails,
// commits are only slower.
package logpages
