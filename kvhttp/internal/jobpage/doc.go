// Package jobpage serves the page on which operators look at job queues and steer them. The page
// has no script: each view is a link, and each button a form.
//
// The address of a view holds one rawqueue.Filter. One pass over its jobs, a survey, gives the rows,
// the counts and the error groups. A bulk action leads to a question, which makes the same pass, and
// puts the IDs into its form. The transactions that act check each job against the filter again.
package jobpage
