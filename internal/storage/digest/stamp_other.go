//go:build !linux && !darwin

package digest

import (
	"io/fs"
	"os"
	"time"
)

// identify has only the modification time.
func identify(info fs.FileInfo) (id string, changed time.Time) { return "", info.ModTime() }

// keepsChangeTimes is false on Windows, where programs can set every time of a file.
func keepsChangeTimes(*os.File) bool { return false }

func isOpenForWriting(*os.File) (open, known bool) { return false, false }
