//go:build !linux

package catchup

import "errors"

func (c *Cluster) pause(int, bool) error { return errors.ErrUnsupported }
