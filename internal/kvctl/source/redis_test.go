package source

import (
	"bufio"
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// fakeRedis answers all commands of a write at once, as Redis does.
type fakeRedis struct {
	values  map[string]string
	lacks   string // a command
	onRange func() // after each GETRANGE
	waiting strings.Builder
	answers *strings.Reader
	most    int // bytes of answers that have waited at once
}

func (f *fakeRedis) Write(b []byte) (int, error) { return f.waiting.Write(b) }

func (f *fakeRedis) Read(b []byte) (int, error) {
	if f.waiting.Len() > 0 {
		var all string
		for _, command := range strings.Split(f.waiting.String(), "*")[1:] {
			all += f.answer(append(strings.Split(command, "\r\n"), "", "", "", ""))
		}
		f.waiting.Reset()
		f.answers, f.most = strings.NewReader(all), max(f.most, len(all))
	}
	return f.answers.Read(b)
}

func (f *fakeRedis) answer(words []string) string {
	bulk := func(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }
	switch value := f.values[words[4]]; words[2] {
	case f.lacks:
		return "-NOPERM\r\n"
	case "SCAN":
		list := fmt.Sprintf("*2\r\n%s*%d\r\n", bulk("0"), len(f.values))
		for key := range f.values {
			list += bulk(key)
		}
		return list
	case "TYPE":
		return "+string\r\n"
	case "PTTL":
		return ":-1\r\n"
	case "STRLEN":
		return fmt.Sprintf(":%d\r\n", len(value))
	case "GETRANGE":
		defer f.onRange()
		from, _ := strconv.Atoi(words[6])
		last, _ := strconv.Atoi(words[8])
		return bulk(value[min(from, len(value)):min(last+1, len(value))])
	default:
		return bulk(value)
	}
}

func (f *fakeRedis) copied(t *testing.T) (got collected) {
	t.Helper()
	c := redisKeys{resp{bufio.NewReader(f), bufio.NewWriter(f)}, minAsk}
	if err := c.copyAll(&got); err != nil {
		t.Fatal(err)
	}
	for _, e := range got.entries {
		if string(e.Value) != f.values[string(e.Key)] {
			t.Errorf("%s has a wrong value", e.Key)
		}
	}
	return got
}

func TestRedisIsAskedForLittleAtOnce(t *testing.T) {
	for _, lacks := range []string{"nothing", "STRLEN", "GETRANGE"} {
		f := &fakeRedis{values: map[string]string{}, lacks: lacks, onRange: func() {}}
		for i, size := range []int{0, 1, 9000, 9000, 9000, minAsk, 2 * minAsk, 40_000} {
			f.values[fmt.Sprint(i)] = strings.Repeat(fmt.Sprint(i), size)
		}
		limit := minAsk + 2*answerBytes
		if lacks == "GETRANGE" {
			limit = 40_000 + 2*answerBytes
		}
		if got := f.copied(t); len(got.entries) != len(f.values) || f.most > limit {
			t.Errorf("without %s: got %d entries, and %d bytes at once", lacks, len(got.entries),
				f.most)
		}
	}
}

func TestALongValueOfRedisIsNotTorn(t *testing.T) {
	for changes, want := range map[int]int{1: 1, 100: 0} {
		f, version := &fakeRedis{values: map[string]string{}, lacks: "nothing"}, 0
		f.onRange = func() {
			if version <= changes {
				f.values["k"] = strings.Repeat(fmt.Sprintf("%3d", version), minAsk/2)
				version++
			}
		}
		f.onRange()
		if got := f.copied(t); len(got.entries) != want || got.lacks != 1-want {
			t.Errorf("%d changes: got %d entries, want %d", changes, len(got.entries), want)
		}
	}
}

func TestAFullRedisGetsTheSmallestSteps(t *testing.T) {
	for limit, want := range map[string]int{"": minAsk, "0": maxAsk, "9000": minAsk,
		"6410000": 100_000, "9000000000": maxAsk} {
		if got := askFor(map[string]string{"used_memory": "10000", "maxmemory": limit}); got != want {
			t.Errorf("maxmemory %q: got %d, want %d", limit, got, want)
		}
	}
}
