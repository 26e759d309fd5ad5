package cache

import (
	"bytes"
	"encoding/binary"
	"maps"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	numParts  = 256
	numChunks = 8 // of a part
	chunkSize = 16 << 10
	maxEntry  = 512 // bytes of key and value
	maxHeader = 2 * binary.MaxVarintLen64
	// maxKeys bounds the index of a part whose entries are tiny.
	maxKeys = 3500
	// A full part admits one of so many entries. If scans range over far more than the cache holds,
	// few entries are read again before they go, and keeping each would cost more than it saves.
	admitEvery = 4
)

// part holds the entries of some keys in a ring of chunks. When the ring is full, the oldest chunk
// is used again. The garbage collector finds no pointers to follow in chunks or index.
type part struct {
	mu sync.Mutex // no other lock is taken under it
	// changed is the last transaction that changes a key of this part. All who read at or above it
	// see the same entries, so only they may use the part.
	changed uint64
	index   map[uint32]place // by hash; of two keys with one hash, the later one stays
	chunks  [numChunks][]byte
	newest  uint8
	full    bool  // the ring has gone round
	refused uint8 // entries since the last one that was admitted
}

// place is where an entry lies: its key, its value, and then LSN and expiry as varints.
type place struct {
	offset, keyLen, valueLen uint16
	chunk                    uint8
	evictable                bool
}

func (p *part) remove(hash uint32, seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed = seq
	delete(p.index, hash)
}

func (p *part) get(hash uint32, key []byte, seq uint64) (storage.Entry, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ok := p.index[hash]
	if !ok || seq < p.changed {
		return storage.Entry{}, false
	}
	b := p.chunks[at.chunk][at.offset:]
	if !bytes.Equal(b[:at.keyLen], key) {
		return storage.Entry{}, false
	}
	value, header := b[at.keyLen:][:at.valueLen], b[at.keyLen+at.valueLen:]
	lsn, n := binary.Uvarint(header)
	expiresAt, _ := binary.Varint(header[n:])
	return storage.Entry{
		Value: bytes.Clone(value), LSN: cluster.LSN(lsn), ExpiresAt: expiresAt,
		Evictable: at.evictable,
	}, true
}

func (p *part) put(hash uint32, key []byte, e *storage.Entry, seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if seq < p.changed {
		return
	}
	if p.full {
		if p.refused = (p.refused + 1) % admitEvery; p.refused != 0 {
			return
		}
	}
	if p.index == nil {
		p.index = map[uint32]place{}
	}
	size := len(key) + len(e.Value) + maxHeader
	for len(p.chunks[p.newest])+size > chunkSize || len(p.index) >= maxKeys {
		p.newest = (p.newest + 1) % numChunks
		p.full = p.full || p.newest == 0
		p.chunks[p.newest] = p.chunks[p.newest][:0]
		maps.DeleteFunc(p.index, func(_ uint32, at place) bool { return at.chunk == p.newest })
	}
	b := p.chunks[p.newest]
	if len(b)+size > cap(b) {
		b = append(make([]byte, 0, min(4*(len(b)+size), chunkSize)), b...)
	}
	p.index[hash] = place{
		offset: uint16(len(b)), keyLen: uint16(len(key)), valueLen: uint16(len(e.Value)),
		chunk: p.newest, evictable: e.Evictable,
	}
	b = append(append(b, key...), e.Value...)
	p.chunks[p.newest] = binary.AppendVarint(binary.AppendUvarint(b, uint64(e.LSN)), e.ExpiresAt)
}
