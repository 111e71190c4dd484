// Package resolve decides what a job gets where it leaves settings open.
package resolve
