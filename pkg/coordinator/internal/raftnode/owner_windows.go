package raftnode

import "os"

// ownedByOther reports whether a file belongs to another user than that of this process. Windows lets
// every administrator and the service itself use the files.
func ownedByOther(os.FileInfo) bool { return false }
