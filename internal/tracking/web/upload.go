package web

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A browser uploads as other clients do: it hashes its files, asks which are missing, sends those, and
// lists them with the job. This server only translates, so limits and rights are those of the blob store.

const (
	// maxListing bounds a request that lists files, in bytes. A longer list is uploaded as a file.
	maxListing = 48 << 20
	// maxBatch bounds a request with the content of files, in bytes. Larger files take several.
	maxBatch = 64 << 20
	// chunkBytes is how much of a request is in memory at a time.
	chunkBytes = 256 << 10
	// idleTimeout is how long a browser may send nothing within a request.
	idleTimeout = time.Minute
)

// Files takes the uploads of visitors. Errors are texts for the user.
type Files interface {
	// Missing makes room for files, and returns those that the visitor has yet to send.
	Missing(context.Context, []*pb.FilePart) ([]*pb.FilePart, error)
	// Send stores the chunks that next returns until io.EOF.
	Send(ctx context.Context, next func() (*pb.FileChunk, error)) error
}

// MissingFiles is the error of Cluster.Submit after which the browser uploads its files, and submits again.
type MissingFiles struct {
	Message string
	// Paths are those in the job file, if the upload was empty.
	Paths []string
}

func (m *MissingFiles) Error() string { return m.Message }

// listing names the uploaded files of a request.
type listing struct {
	Upload []blobstore.Entry `json:"upload"`
	// List replaces Upload if that is too large for a request: it is an uploaded file with that JSON.
	List *blobstore.File `json:"upload_list"`
}

// message returns nil if the request has no upload.
func (l listing) message() *pb.Upload {
	if l.Upload == nil && l.List == nil {
		return nil
	}
	upload := &pb.Upload{}
	if l.List != nil {
		upload.List = l.List.Part()
	}
	for _, f := range l.Upload {
		upload.Files = append(upload.Files, &pb.UploadFile{Path: f.Path, Sha256: f.Part().GetSha256(), Size: f.Size})
	}
	return upload
}

// missing answers with the hashes of the files that must be sent, and the number of bytes of each that have arrived.
func (s *server) missing(w http.ResponseWriter, r *http.Request) {
	var files []blobstore.File
	if err := json.NewDecoder(bodyOf(w, r, maxListing)).Decode(&files); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("read the list of files: %w", err))
		return
	}

	parts, err := s.conf.Files.Missing(r.Context(), blobstore.Parts(files))
	if err != nil {
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}

	have := map[string]int64{}
	for _, p := range parts {
		have[hex.EncodeToString(p.GetSha256())] = p.GetHave()
	}
	answer(w, have)
}

// receive stores a batch while it arrives.
func (s *server) receive(w http.ResponseWriter, r *http.Request) {
	r.Body = bodyOf(w, r, maxBatch)
	form, err := r.MultipartReader()
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("read the files: %w", err))
		return
	}

	b := batch{form: form}
	if err := s.conf.Files.Send(r.Context(), b.next); err != nil {
		_, _ = io.Copy(io.Discard, r.Body) // browsers read no response until they have sent everything
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}
	answer(w, struct{}{})
}

// batch reads a multipart form. Each field is named SHA256:SIZE:FROM:TO, and has the bytes FROM to TO-1 of that file.
type batch struct {
	form  *multipart.Reader
	field *multipart.Part

	hash           []byte
	size, from, to int64 // from advances
}

// next returns the next chunk, or io.EOF after the last. An empty file has one chunk.
func (b *batch) next() (*pb.FileChunk, error) {
	if b.from == b.to {
		if err := b.nextField(); err != nil {
			return nil, err
		}
	}

	chunk := &pb.FileChunk{Sha256: b.hash, Size: b.size, Offset: b.from, Data: make([]byte, min(b.to-b.from, chunkBytes))}
	if _, err := io.ReadFull(b.field, chunk.Data); err != nil {
		return nil, brokenOff(err)
	}
	b.from += int64(len(chunk.Data))
	return chunk, nil
}

func (b *batch) nextField() (err error) {
	b.field, err = b.form.NextRawPart()
	if err == io.EOF { // a truncated form wraps it
		return io.EOF
	}
	if err != nil {
		return brokenOff(err)
	}

	name := b.field.FormName()
	_, err = fmt.Sscanf(name, "%x:%d:%d:%d\n", &b.hash, &b.size, &b.from, &b.to)
	if err != nil || len(b.hash) != sha256.Size || b.from < 0 || b.from > b.to || b.to > b.size {
		return fmt.Errorf("the field %.200q does not name a part of a file; expected SHA256:SIZE:FROM:TO", name)
	}
	return nil
}

// brokenOff does not wrap its cause, which may be io.EOF.
func brokenOff(cause error) error {
	return errors.New("the upload broke off: " + cause.Error())
}

// bodyOf returns the body of a request, which fails after limit bytes or after idleTimeout without any.
func bodyOf(w http.ResponseWriter, r *http.Request, limit int64) io.ReadCloser {
	return http.MaxBytesReader(w, deadlineBody{r.Body, http.NewResponseController(w)}, limit)
}

type deadlineBody struct {
	io.ReadCloser
	conn *http.ResponseController
}

// Read sets a deadline, which net/http lifts at the end of the body.
func (b deadlineBody) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(time.Now().Add(idleTimeout)) // on a closed connection, Read fails too
	return b.ReadCloser.Read(p)
}
