package kvtable

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file tells programs and their functions apart. Go cannot compare functions, so a fingerprint
// is a hash of what one returns for made-up values. Fingerprints are stored, and must not change.

// thisProcess tells a restart of an executable from a second declaration within one process.
var thisProcess = rand.Text()

// thisExecutable returns a hash of the executable. A version or a commit would not do: it may be
// missing, and stays the same if flags or replaced modules change a function.
func thisExecutable() string {
	path, _ := os.Executable() // by now, a deployment may have put another file there
	for _, path := range []string{"/proc/self/exe", path} {
		if sum, err := hashFile(path); err == nil {
			return sum
		}
	}
	info, _ := debug.ReadBuildInfo()
	return hashOf(info.String())
}

// hashFile joins two checksums that processors compute at the speed of memory. The first Prepare
// waits for it, and SHA-256 would take a tenth of a second for a large program.
func hashFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	a, b := crc32.NewIEEE(), crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err = io.Copy(io.MultiWriter(a, b), f)
	return fmt.Sprintf("%08x%08x", a.Sum32(), b.Sum32()), err
}

func hashOf(texts ...string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%+q", texts)))
}

// resultsOf returns what a function makes of each made-up value.
func (t *table) resultsOf(f func(v any) string) []string {
	results := make([]string, jsonvalue.Variants)
	for variant := range results {
		results[variant] = "panic" // the function need not take such a value
		func() {
			defer func() { _ = recover() }()
			results[variant] = f(jsonvalue.MadeUp(t.valueType, variant))
		}()
	}
	return results
}

// keysFingerprint returns "" under Options.MixedKeys, whose functions get only real values.
func (t *table) keysFingerprint(f func(v any) string) string {
	if t.options.MixedKeys {
		return ""
	}
	return hashOf(t.resultsOf(f)...)
}

func (t *table) idFingerprint() string {
	return t.keysFingerprint(func(v any) string { return t.id(v).text })
}

func (x *index) fingerprint() string {
	return x.table.keysFingerprint(func(v any) string { return hashOf(x.keysOf(v)...) })
}

// roundedClock is the fingerprint of each Options.Expires that seems to round the clock.
const roundedClock = "clock"

// expiresFingerprint returns "" for a table without Options.Expires. It leaves out the results that
// depend on a clock, so that those do not make each start look like a change.
func (t *table) expiresFingerprint(ctx context.Context) (string, error) {
	if t.options.Expires == nil {
		return "", nil
	}
	times := map[string]time.Time{} // by their texts
	expiry := func(v any) string {
		at := t.expiryOf(v)
		text := fmt.Sprint(at.UnixMilli())
		times[text] = at
		return text
	}
	first := t.resultsOf(expiry)
	if !sleep(ctx, moment) {
		return "", ctx.Err()
	}
	var steady []time.Time
	for i, again := range t.resultsOf(expiry) {
		if again != first[i] {
			first[i] = "clock"
		} else if isPlausible(times[again]) {
			steady = append(steady, times[again])
		}
	}
	if followClock(steady) {
		return roundedClock, nil
	}
	return hashOf(first...), nil
}

// followClock reports whether the expiries of made-up values lie together in the near future. Those
// that derive from their times lie five years apart, and those from their numbers around 1970.
func followClock(expiries []time.Time) bool {
	if len(expiries) < 2 {
		return false
	}
	first, last := slices.MinFunc(expiries, time.Time.Compare),
		slices.MaxFunc(expiries, time.Time.Compare)
	now := time.Now()
	return last.Before(first.AddDate(4, 0, 0)) &&
		first.After(now.AddDate(-1, 0, 0)) && last.Before(now.AddDate(15, 0, 0))
}

// remember appends a text that a list lacks, and drops the oldest beyond some number.
func remember(list []string, text string, most int) []string {
	if slices.Contains(list, text) {
		return list
	}
	return lastOf(append(list, text), most)
}

func lastOf[E any](list []E, most int) []E { return list[max(0, len(list)-most):] }
