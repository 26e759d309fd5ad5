//go:build !linux

package main

import (
	"errors"
	"io"
	"time"
)

type alarm struct{ io.Closer }

func newAlarm() (alarm, error)          { return alarm{}, errors.ErrUnsupported }
func (alarm) sleep(time.Duration) error { return errors.ErrUnsupported }
