package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm sleeps for less than a millisecond, to which Go's timers round up in an idle process.
type alarm struct {
	*os.File
	fd int
}

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{}, err
	}
	return alarm{os.NewFile(uintptr(fd), "alarm"), fd}, nil
}

func (a alarm) sleep(d time.Duration) error {
	due := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	if err := unix.TimerfdSettime(a.fd, 0, &due, nil); err != nil {
		return err
	}
	var ticks [8]byte
	_, err := a.Read(ticks[:])
	return err
}
