package raftstore

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/internal/codec"
)

// Fingerprint identifies an entry. The zero value is none.
type Fingerprint struct {
	Position
	Sum uint64
}

// FingerprintOf returns the fingerprint of an entry.
func FingerprintOf(l *raft.Log) Fingerprint {
	return Fingerprint{Position{l.Term, l.Index}, uint64(crc32.Checksum(EncodeEntry(l), sumTable))}
}

// Encode returns the position and the sum as three varints.
func (f Fingerprint) Encode() []byte { return binary.AppendUvarint(f.AppendTo(nil), f.Sum) }

// ReadFingerprint is the inverse of Fingerprint.Encode.
func ReadFingerprint(d *codec.Decoder) Fingerprint {
	return Fingerprint{ReadPosition(d), d.Uvarint()}
}

// FingerprintAt returns the fingerprint of an entry of the log, or none.
func (s *Store) FingerprintAt(index uint64) Fingerprint {
	var l raft.Log
	if s.GetLog(index, &l) != nil {
		return Fingerprint{}
	}
	return FingerprintOf(&l)
}
