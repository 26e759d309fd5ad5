//go:build !linux

package main

import (
	"context"
	"errors"

	"github.com/hessonite/kv/internal/bench/member"
)

func startPostgres(context.Context, member.Config) error { return errors.ErrUnsupported }
