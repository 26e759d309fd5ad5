// Package usage measures what a task costs this process, with the work that the task leaves to the
// background. It needs Linux.
package usage
