// Package filelock locks files between processes, to tell whether a process is still at work in
// a folder. The system unlocks a file when the process that locked it ends, however it ends. Readers
// need no lock: it is advisory on Unix, and on Windows covers none of the content.
package filelock

import "errors"

// ErrLocked means that the file is locked, by another process or by this one.
var ErrLocked = errors.New("the file is locked")
