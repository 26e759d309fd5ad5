package kvarchive

import (
	"context"
	"io"
	"iter"
)

// Store holds the objects of an archive: in a directory, or in a bucket. Package archivetest checks
// an implementation.
//
// A name has at most 512 bytes. It consists of parts with "/" between them. A part has 1 to 200
// lowercase ASCII letters, digits, "-", "_" and ".", and does not begin with ".". No name is the
// folder of another one.
//
// Several goroutines and processes use a store at once. Once Put or Delete has returned nil, Get
// and List show the result to all of them. Each method returns soon after its context has ended.
// A store need not retry, because the archive repeats what has failed.
type Store interface {
	// Put stores all that r yields before io.EOF, and replaces an object of that name. The size is
	// not known in advance and may be many gigabytes, so Put must not keep it all in memory. It
	// does not use r after it has returned.
	//
	// Put is all or nothing: Get and List never show a part. After nil the object is durable. If r
	// fails, even with io.ErrUnexpectedEOF, Put fails and changes nothing. After any other error
	// the whole object may be there, or appear later. The store itself removes the parts that a
	// failed Put or a killed process has left.
	Put(ctx context.Context, name string, r io.Reader) error

	// Get opens an object. If there is none, the error of Get itself matches fs.ErrNotExist. ctx
	// also bounds the reads. The caller closes the reader.
	Get(ctx context.Context, name string) (io.ReadCloser, error)

	// List yields each object whose name begins with prefix, once, in any order, and from folders
	// of any depth. The prefix may be empty, or end within a part. Objects that are put or deleted
	// meanwhile may be missing. If List cannot yield all others, it ends with an error. It may
	// yield objects that somebody else has stored, whatever their names.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]

	// Delete removes an object. It returns nil if there is none.
	Delete(ctx context.Context, name string) error
}

// Object is what List tells about an object.
type Object struct {
	Name string // the whole name, as Put got it
	Size int64  // in bytes
}

// Advisor is a Store that knows of settings which defeat an archive. The holder asks it whenever it
// removes old cuts, and shows an error as trouble.
type Advisor interface {
	Advise(ctx context.Context) error
}

// Cipher encrypts the files of an archive, which hold all keys and values. Package kvage has one.
// It must be safe for concurrent use.
type Cipher interface {
	// ID names the keys with which it encrypts, and is not empty. It is stored in the open. When it
	// changes, all groups are saved in full.
	ID() string
	// Encrypt returns a writer that encrypts into dst. Its Close does not close dst.
	Encrypt(dst io.Writer) (io.WriteCloser, error)
	// Decrypt returns the content of src, and fails if that is not whole. If the cipher has no key
	// for it, the error matches ErrKey.
	Decrypt(src io.Reader) (io.Reader, error)
}
