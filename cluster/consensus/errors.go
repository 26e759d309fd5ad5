package consensus

import (
	"errors"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
)

// Errors of this package. Match them with errors.Is.
var (
	// ErrOtherCluster means that the peer belongs to a cluster that was bootstrapped separately, or
	// that was recovered since. The two can never become one. Remove the state of the cluster that
	// is wrong, and let its voters join the other.
	ErrOtherCluster = wire.ErrOtherCluster
	// ErrLocked means that another process has the directory open.
	ErrLocked = raftstore.ErrLocked
	// ErrDamaged means that the state on the disk is not as it was written. With
	// Options.Readmit, the voter gets a new vote by itself. Otherwise call RemoveVoter for this
	// voter on another node, and AddVoter for one with another ID and an empty directory.
	ErrDamaged = raftstore.ErrDamaged
	// ErrDiverged means that this voter's log contradicts another's. That takes a voter whose
	// directory was put back to an earlier copy. This voter has stopped, so that no decision is
	// overwritten. Call Recover on one of the two.
	ErrDiverged = errors.New("the voters' logs have diverged")
	// ErrDisk means that a voter could not write to its disk and has stopped, because it must not
	// promise what it may forget. Its node goes on, with a coordinator that is no voter. Repair the
	// disk or free space on it, and open the coordinator again.
	ErrDisk = raftstore.ErrDisk
	// ErrProtocol means that a peer sent a malformed message.
	ErrProtocol = wire.ErrProtocol
	// ErrLaterRelease means that the log holds an entry that this program cannot read, because a
	// later release wrote it. This voter has stopped: if it skipped the entry, it would decide on
	// another view than the other voters. Start a newer program on the same directory. It continues
	// from there.
	ErrLaterRelease = errors.New("written by a later release")
	// ErrStateLost means that a voter's directory is empty although it has voted before. It has
	// forgotten what it promised, so it never votes under this ID again. Call RemoveVoter, then
	// AddVoter with another ID. Until then its coordinator serves its node as one that is no voter.
	// With Options.Readmit, it lasts only while the cluster cannot admit a new disk, and says why.
	ErrStateLost = wire.ErrStateLost
	// ErrMajorityLost means that so many voters have lost their disks that the others are no
	// majority. Nothing is decided until the disks are back, or Recover has run on one of the
	// voters that the message names. Explain reports it.
	ErrMajorityLost = errors.New("a majority of the voters has lost its state")
	// ErrRemoved means that this voter was removed while it was away, or that another disk has
	// taken its place. It does not vote. Its coordinator serves its node as one that is no voter.
	ErrRemoved = errors.New("removed from the voters")
	// ErrNoState means that Recover found nothing to recover in the directory. From Explain and
	// Refusal it means that no directory is left that holds the voters' log.
	ErrNoState = errors.New("no state")
)
