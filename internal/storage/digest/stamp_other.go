//go:build !linux && !darwin

package digest

import (
	"io/fs"
	"os"
	"time"
)

// identify returns no file ID on this platform, and uses the modification time in place of the change time.
func identify(info fs.FileInfo) (id string, changed time.Time) { return "", info.ModTime() }

// keepsChangeTimes always reports false here, because on Windows a program can set all of a file's timestamps.
func keepsChangeTimes(*os.File) bool { return false }

func isOpenForWriting(*os.File) (open, known bool) { return false, false }
