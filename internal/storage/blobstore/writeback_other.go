//go:build !linux

package blobstore

import "os"

func startWriteback(*os.File, int64, int64) {}

func maySyncTogether(*os.File) bool { return false }

func syncTogether([]*os.File) ([]error, bool) { return nil, false }
