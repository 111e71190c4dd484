package raftnode

import "os"

// ownedByOther always returns false on Windows, where the service and every administrator can use the files, whoever
// owns them.
func ownedByOther(os.FileInfo) bool { return false }
