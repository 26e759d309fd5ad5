package catchup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// blipLength is the least time for which a primary is away. It also stays away until it is
	// replaced.
	blipLength = 3 * time.Second
	// maxReturn is how long it may then take to get in sync again.
	maxReturn = 10 * time.Second
	// maxExcess is how many bytes it may fetch beyond the records that were written meanwhile.
	maxExcess = 1_000_000
	// compareEvery is after how many blips the stores are compared. A difference does not heal,
	// unless its key is written again or its shard is copied, and the copy would exceed maxExcess.
	compareEvery = 5
)

// ErrSlow is matched by the error of Blips if a return took too long, and nothing else was wrong.
var ErrSlow = errors.New("an old primary has returned too slowly")

// blip is what one fault of a primary has cost.
type blip struct {
	host    int
	took    time.Duration // from the end of the fault until the host was in sync
	fetched int64         // by the host over the network, from the beginning of the fault until then
	written int64         // to the new primary's store in that time
	dropped uint64        // records that the host has undone
}

// Blips pauses the primary and cuts it off in turns, while all hosts write. It prints a line for
// each round. It fails if an old primary needs more than maxReturn or maxExcess to return, or if
// the stores differ.
func (c *Cluster) Blips(ctx context.Context, rounds int, out io.Writer) error {
	if _, err := c.askAll(command{Do: doPrepare}); err != nil {
		return err
	}
	var slow, costly int
	var dropped uint64
	for round := 1; round <= rounds; round++ {
		fault, how := c.cutOff, "cut off"
		if round%2 == 0 {
			fault, how = c.pause, "paused"
		}
		b, err := c.blipUnderWrites(ctx, fault)
		if err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		fmt.Fprintf(out, "round %2d: %s was %s, undid %d records, fetched %d bytes of which %d "+
			"were written meanwhile, and was in sync after %.1f s\n",
			round, hostName(b.host), how, b.dropped, b.fetched, b.written, b.took.Seconds())
		dropped += b.dropped
		if b.took > maxReturn {
			slow++
		}
		if b.fetched-b.written >= maxExcess {
			costly++
		}
		if round%compareEvery != 0 && round != rounds {
			continue
		}
		d, err := c.compare(ctx)
		if err != nil {
			return fmt.Errorf("after round %d: %w", round, err)
		}
		fmt.Fprintf(out, "all hosts have the same %d entries and %d tombstones\n",
			d.Entries, d.Tombstones)
	}
	switch {
	case dropped == 0:
		return errors.New("no primary had a write to undo")
	case costly > 0:
		return fmt.Errorf("%d of %d returns have fetched too much", costly, rounds)
	case slow > 0:
		return fmt.Errorf("%w: %d of %d took over %v", ErrSlow, slow, rounds, maxReturn)
	}
	return nil
}

// A fault begins for a host if on is true, and otherwise ends.
type fault func(host int, on bool) error

func (c *Cluster) cutOff(host int, on bool) error {
	c.network.cut[host].Store(on)
	return nil
}

func (c *Cluster) blipUnderWrites(ctx context.Context, f fault) (blip, error) {
	before, err := c.askAll(command{Do: doStartWriters})
	if err != nil {
		return blip{}, err
	}
	err = await(ctx, "all hosts write", func() (bool, error) {
		now, err := c.askAll(command{})
		for i := range now {
			if now[i].Acknowledged < before[i].Acknowledged+2*writers {
				return false, err
			}
		}
		return true, err
	})
	if err != nil {
		return blip{}, err
	}
	b, err := c.blip(ctx, f)
	if err != nil {
		return blip{}, err
	}
	_, err = c.askAll(command{Do: doStopWriters})
	return b, err
}

func (c *Cluster) blip(ctx context.Context, f fault) (blip, error) {
	old, err := c.settle(ctx)
	if err != nil {
		return blip{}, err
	}
	before, err := c.askAll(command{})
	if err != nil {
		return blip{}, err
	}
	bytesBefore := c.network.received[old].Load()
	began := time.Now()
	if err := f(old, true); err != nil {
		return blip{}, err
	}
	successor, leading, err := c.awaitSuccessor(ctx, old)
	if err != nil {
		return blip{}, err
	}
	time.Sleep(blipLength - time.Since(began))
	if err := f(old, false); err != nil {
		return blip{}, err
	}
	ended := time.Now()
	returned, err := c.awaitReturn(ctx, old, leading.Epoch)
	if err != nil {
		return blip{}, err
	}
	b := blip{host: old, took: time.Since(ended), dropped: returned.Dropped - before[old].Dropped,
		fetched: c.network.received[old].Load() - bytesBefore}
	leading, err = c.ask(successor, command{})
	b.written = leading.Written - before[successor].Written
	return b, err
}
