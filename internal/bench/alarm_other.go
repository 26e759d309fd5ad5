//go:build !linux

package main

import "time"

// alarm may sleep for longer than it should.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }
func (alarm) Close() error     { return nil }

func (alarm) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}
