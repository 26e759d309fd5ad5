package usage

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"time"
)

// The fields of the file /proc/PID/stat, counted from the one after the process's name.
const (
	statParent = 1
	// The four fields from statTimes on are the user and system time of the process, and of the
	// children for which it has waited.
	statTimes = 11
	statTick  = 10 * time.Millisecond
)

// OfProcess returns the processor time of a running process and all its descendants, including
// those that have ended. It is known only on Linux.
func OfProcess(pid int) time.Duration {
	used := map[string]time.Duration{}
	children := map[string][]string{}
	all, _ := os.ReadDir("/proc")
	for _, entry := range all {
		name := entry.Name()
		stat, _ := os.ReadFile("/proc/" + name + "/stat")
		// The process's name may hold spaces. It ends with a parenthesis.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < statTimes+4 {
			continue
		}
		children[fields[statParent]] = append(children[fields[statParent]], name)
		for _, field := range fields[statTimes : statTimes+4] {
			ticks, _ := strconv.Atoi(field)
			used[name] += time.Duration(ticks) * statTick
		}
	}
	var sum time.Duration
	for left := []string{strconv.Itoa(pid)}; len(left) > 0; {
		sum += used[left[0]]
		left = append(left[1:], children[left[0]]...)
	}
	return sum
}
