// Package jobpage serves the page on which operators look at job queues and steer them. The page
// has no script: each view is a link, and each button a form.
package jobpage
