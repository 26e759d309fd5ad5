package kvarchive

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
)

// Options configure Part and Run. Give all hosts the same, except for DrillDir. Each zero field has
// a default.
type Options struct {
	// Every is the time from one restore point (cut) to the next. Default 10 s, at least 100 ms. A
	// cut that finds no change stores nothing.
	Every time.Duration
	// Keep is how long each moment stays restorable. Default 7 days. The last cut always stays. A
	// gap between two cuts counts for a quarter of Keep at most, or twice Every if that is longer.
	// So a host whose clock is far ahead does not empty the archive.
	Keep time.Duration
	// ThinAfter is the age from which only about one moment of each hour is kept, and from seven
	// times that age on one of each day. Default: all are kept.
	ThinAfter time.Duration
	// ExpireOtherTimelines applies Keep to the other timelines of clusters of this name too, such
	// as the one before a restore. Set it only if no other cluster of that name uses the store.
	ExpireOtherTimelines bool
	// Timeout bounds one cut or merge, and so how long the nodes keep overwritten entries for a
	// slow store. It must allow for a full backup. Default: 15 minutes, and a second more for each
	// MiB that is saved.
	Timeout time.Duration
	// WarnAfter is the age of the last good cut from which the status reports a problem. Default 10
	// minutes, or three times Every if that is longer. A first cut that fails, and a store that
	// denies access, are reported at once.
	WarnAfter time.Duration

	// CheckEvery is how often the holder reads back all files that the latest cut needs. If that
	// has not succeeded for twice as long, the status reports a problem. Default 4 hours, or three
	// times Every if that is longer.
	CheckEvery time.Duration
	// CheckAllEvery is how often the holder reads back all kept cuts of the timeline, with one
	// request for each object. If that has not succeeded for twice as long, the status reports a
	// problem. Default six times CheckEvery, so 24 hours.
	CheckAllEvery time.Duration
	// CheckBytesPerSecond limits how fast each of the two reads. Default 4 MiB, enough for a latest
	// cut of 56 GiB, and for 337 GiB in all.
	CheckBytesPerSecond int64
	// DrillDir makes this host restore the latest cut into a folder of that directory now and then,
	// and remove it again. It needs space for the largest group, and a Cipher that decrypts if the
	// archive is encrypted. Set it on one host. From then on the status reports a problem if no
	// drill has succeeded for twice DrillEvery. To end that, see RetireDrills.
	DrillDir string
	// DrillEvery is the time from one drill to the next. Default 24 hours.
	DrillEvery time.Duration

	// Cipher encrypts all files with keys and values. Once an archive is encrypted, a host without
	// a Cipher makes no cuts for it.
	//
	// If any host has a kv.Options.EncryptionKey, no archive begins without a Cipher. One that has
	// cuts already goes on. In both cases the status reports a problem.
	Cipher Cipher
	// Unencrypted chooses an archive that anybody can read, although the hosts encrypt their data.
	Unencrypted bool
	// Name tells the archives of one cluster apart, if it has several. It is a part of a name as in
	// Store. Default "main".
	Name string
	// Logger gets failures, and changes of the holder. Default: the node's logger.
	Logger hclog.Logger

	timeoutGrows bool // Timeout is the default

	// Tests lower these.
	maxSteps    int           // of a chain before it is merged
	damageShown time.Duration // after it was found, so that an alert can fire
}

const (
	minEvery    = 100 * time.Millisecond
	defaultName = "main"
)

func (o Options) withDefaults() (Options, error) {
	o.Every = cmp.Or(o.Every, 10*time.Second)
	o.Keep = cmp.Or(o.Keep, 7*24*time.Hour)
	if o.Timeout == 0 {
		o.Timeout, o.timeoutGrows = defaultTimeout, true
	}
	o.WarnAfter = cmp.Or(o.WarnAfter, max(10*time.Minute, 3*o.Every))
	o.CheckEvery = cmp.Or(o.CheckEvery, max(4*time.Hour, 3*o.Every))
	o.CheckAllEvery = cmp.Or(o.CheckAllEvery, min(o.CheckEvery, math.MaxInt64/6)*6)
	o.CheckBytesPerSecond = cmp.Or(o.CheckBytesPerSecond, 4<<20)
	o.DrillEvery = cmp.Or(o.DrillEvery, 24*time.Hour)
	o.Name = cmp.Or(o.Name, defaultName)
	o.maxSteps, o.damageShown = cmp.Or(o.maxSteps, 1000), cmp.Or(o.damageShown, time.Hour)
	var fault string
	switch {
	case o.Every < minEvery:
		fault = fmt.Sprintf("Every is %v, at least %v", o.Every, minEvery)
	case min(o.Keep, o.Timeout, o.WarnAfter, o.DrillEvery,
		cmp.Or(o.ThinAfter, o.Keep)) < time.Second:
		fault = "Keep, ThinAfter, Timeout, WarnAfter and DrillEvery are a second or more"
	case min(o.CheckEvery, o.CheckAllEvery) < 3*o.Every || o.CheckBytesPerSecond < 0:
		fault = "CheckEvery and CheckAllEvery are at least three times Every, and " +
			"CheckBytesPerSecond is not negative"
	case !validPart(o.Name):
		fault = fmt.Sprintf("%.40q is no name of an archive", o.Name)
	case o.Cipher != nil && o.Cipher.ID() == "":
		fault = "the Cipher has no ID"
	case o.Cipher != nil && o.Unencrypted:
		fault = "give either a Cipher or Unencrypted"
	default:
		return o, nil
	}
	return o, fmt.Errorf("%w: %s", kv.ErrInvalid, fault)
}
