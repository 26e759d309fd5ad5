package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

type listedBlocks struct {
	storage.Capture
	blocks []storage.Block
}

func (c *listedBlocks) Next() (b storage.Block, err error) {
	if len(c.blocks) == 0 {
		return b, io.EOF
	}
	b, c.blocks = c.blocks[0], c.blocks[1:]
	return b, nil
}

func TestBackupLeavesSignsAndIntentsOut(t *testing.T) {
	key := record.Append(nil, &record.Record{Key: []byte("k")})
	receipt := record.Append(nil, &record.Record{Key: record.ReceiptKey(0, record.ReceiptID{})})
	for _, r := range []record.Record{
		record.NewNote(0, cluster.GroupID{1}, cluster.GroupID{2}),
		{Key: record.TxnKey(0, record.Intent, 1), Value: key},
		{Key: record.TxnKey(0, record.Decision, 0), Tombstone: true},
	} {
		out := record.Append(nil, &r)
		shared := slices.Concat(key, out, receipt, out, out, key)
		before := bytes.Clone(shared)
		c := filteredCapture{&listedBlocks{blocks: []storage.Block{
			{Data: out, Entries: 1}, {Data: shared, Entries: 6}, {Data: out, Entries: 1}}}}
		if b, err := c.Next(); !bytes.Equal(b.Data, slices.Concat(key, receipt, key)) ||
			b.Entries != 3 || !bytes.Equal(shared, before) {
			t.Errorf("%q: %+v, %v", r.Key, b, err)
		}
		if b, err := c.Next(); err != io.EOF {
			t.Errorf("%q: at the end: %+v, %v", r.Key, b, err)
		}
	}
}

func TestFailedBackupLacksItsEnd(t *testing.T) {
	var file bytes.Buffer
	in := receiver{w: &file}
	for _, part := range []string{"begin", "end", ""} {
		_, _ = in.take(encodePart([]byte(part)))
	}
	_, err := in.take(encodeEnd(cluster.Version{}, kverr.ErrFenced))
	if !errors.Is(err, kverr.ErrFenced) || file.String() != "begin" {
		t.Errorf("%q, %v", &file, err)
	}
}

func FuzzBackupMessages(f *testing.F) {
	v := cluster.NewVersion(cluster.GroupID{7}, 1, 2)
	f.Add(request{Group: v.Group(), Since: v, Whole: true}.encode())
	f.Add(request{Group: v.Group(), Token: 9}.encode())
	f.Add(encodePart([]byte("part")))
	f.Add(encodeEnd(v, nil))
	f.Add(encodeEnd(v, kverr.ErrFenced))
	f.Fuzz(func(t *testing.T, msg []byte) {
		if r, ok := decodeRequest(msg); ok {
			again, _ := decodeRequest(r.encode())
			if _, err := new(watch.Service).Accept(msg); err == nil || again != r {
				t.Errorf("%+v became %+v; as a feed: %v", r, again, err)
			}
		}
		in := receiver{w: io.Discard}
		if v, err := in.take(msg); err != nil && !v.IsZero() || len(in.last) > len(msg) {
			t.Errorf("%v, %v, and %d bytes", v, err, len(in.last))
		}
	})
}
