package blobstore

import (
	"slices"
	"time"
)

// Admit reserves disk space for all files of an upload, or renews an existing reservation. The store must already have
// the upload's file list, which id identifies. The caller must have checked that the files fit.
func (s *Store) Admit(id string) {
	s.mu.Lock()
	renewed := s.renewUpload(id, time.Now())
	s.mu.Unlock()
	if renewed {
		return
	}

	files := s.withList(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.admit(id, files, time.Now())
}

// Dismiss releases the disk space that [Store.Admit] reserved for an upload. The upload is identified by the id of its
// file list.
func (s *Store) Dismiss(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dismiss(id)
}

// Admitted returns how many bytes the uploads in progress occupy or have reserved (see [Store.Admit]). The first result
// counts only the files in the given list, which may be nil. The second counts all files.
func (s *Store) Admitted(l *List) (ofList, all int64) {
	var files []File
	if l != nil {
		files = l.files()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(time.Now())
	return s.admittedBytes(files)
}

// withList returns all files that a file list refers to, followed by the file that stores the list itself. It returns
// nil if the store has no list with the given id.
func (s *Store) withList(id string) []File {
	files, err := s.Files(id)
	if err != nil {
		return nil
	}
	list, _ := ListFile(id) // This cannot fail, because Files has already parsed the id.
	return append(files, list)
}

// unadmitted filters files in place, keeping only the files that do not belong to an upload in progress.
func (s *Store) unadmitted(files []File) []File {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(time.Now())
	return slices.DeleteFunc(files, func(f File) bool { return s.isAdmitted(f.SHA256) })
}
