package raftnet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/transport"
)

// greet exchanges the first frames. It returns an error if the peer belongs to another cluster, if
// the two ends mean different disks, or if this voter lacks what the peer knows it to have had.
func (l *Layer) greet(ctx context.Context, s transport.Stream, disk cluster.ID) error {
	hello := transport.Frame{Head: EncodeHello(l.env.Generation(), disk),
		Body: l.env.HelloBody(s.Peer().ID)}
	if err := s.Send(ctx, hello); err != nil {
		return err
	}
	f, err := s.Recv(ctx)
	if err != nil {
		return err
	}
	theirs, meant, err := DecodeHello(f.Head)
	if err != nil {
		return err
	}
	if ours := l.env.Generation(); !ours.IsZero() && !theirs.IsZero() && ours != theirs {
		return fmt.Errorf("%w: node %q is of generation %s, this node of %s; "+
			"two clusters that were both bootstrapped cannot become one", wire.ErrOtherCluster,
			s.Peer().ID, theirs, ours)
	}
	switch {
	case meant != disk:
		return fmt.Errorf("node %q: %w", s.Peer().ID, errOtherDisk)
	case disk.IsZero():
		if err := l.env.Authorize(ctx, s.Peer(), theirs); err != nil {
			return err
		}
	}
	return l.env.OnHello(s.Peer().ID, theirs, f.Body)
}

var errOtherDisk = errors.New("the connection is meant for another disk")

const (
	helloFormat     = 1 // followed by the generation
	diskHelloFormat = 2 // followed by the generation and a disk
)

// EncodeHello returns the head of a hello frame. disk may be zero.
func EncodeHello(g, disk cluster.ID) []byte {
	if disk.IsZero() {
		return append([]byte{helloFormat}, g[:]...)
	}
	return slices.Concat([]byte{diskHelloFormat}, g[:], disk[:])
}

// DecodeHello is the inverse of EncodeHello.
func DecodeHello(b []byte) (g, disk cluster.ID, err error) {
	if len(b) == 1+len(g)+len(disk) && b[0] == diskHelloFormat {
		return cluster.ID(b[1:]), cluster.ID(b[1+len(g):]), nil
	}
	if len(b) != 1+len(g) || b[0] != helloFormat {
		return g, disk, fmt.Errorf("%w: hello frame has an invalid length or format: %d bytes",
			wire.ErrProtocol, len(b))
	}
	return cluster.ID(b[1:]), disk, nil
}
