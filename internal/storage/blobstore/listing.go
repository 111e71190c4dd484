package blobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// errListing is the error for a malformed JSON list of files. It does not quote the content, because the file may
// belong to another user.
var errListing = fmt.Errorf("%w: upload.list must be a JSON array of objects with path, sha256 in hex, and size", ErrInvalid)

// Expand handles an Upload message whose List field refers to a JSON file that enumerates the uploaded files. It
// fetches that JSON file if necessary, and returns an equivalent message with the Files field filled in.
func (s *Store) Expand(ctx context.Context, u *pb.Upload, from []Source) (*pb.Upload, error) {
	f := FileOf(u.GetList())
	if len(u.GetFiles()) > 0 {
		return nil, fmt.Errorf("%w: upload.files and upload.list are both set; give one of them", ErrInvalid)
	}
	if f.Size > maxList {
		return nil, fmt.Errorf("%w: there are so many files that their list is larger than %s; pack them into .tar files", ErrInvalid, Bytes(maxList))
	}
	if err := s.FetchFile(ctx, f, from); err != nil {
		return nil, err
	}

	text, err := s.Read(f)
	if err != nil {
		return nil, err
	}
	defer text.Close()
	files, err := decodeListing(text)
	return &pb.Upload{Root: u.GetRoot(), Files: files}, err
}

// decodeListing parses a JSON array of file entries. It stops at the first invalid entry, so that a huge array of empty
// objects cannot exhaust memory.
func decodeListing(text io.Reader) (files []*pb.UploadFile, _ error) {
	d := json.NewDecoder(text)
	d.DisallowUnknownFields()
	if open, _ := d.Token(); open != json.Delim('[') {
		return nil, errListing
	}
	for d.More() {
		var e struct {
			Entry
			Categories []string `json:"categories"`
		}
		if d.Decode(&e) != nil || e.check() != nil {
			return nil, errListing
		}
		files = append(files, &pb.UploadFile{Path: e.Path, Sha256: e.Part().Sha256, Size: e.Size, Categories: e.Categories})
	}

	end, _ := d.Token()
	if _, err := d.Token(); end != json.Delim(']') || !errors.Is(err, io.EOF) {
		return nil, errListing
	}
	return files, nil
}
