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

// A browser uploads like any other client. It hashes its files, asks which of them are missing, sends those, and lists
// all of them with the job. This server only translates the requests, so the blob store's limits and permissions apply.

const (
	// maxListing is the maximum size in bytes of a request that lists files. A longer list is uploaded as a file.
	maxListing = 48 << 20
	// maxBatch is the maximum size in bytes of a request with file content. A larger file is sent in several requests.
	maxBatch = 64 << 20
	// chunkBytes is how much of a request is in memory at a time.
	chunkBytes = 256 << 10
	// idleTimeout is how long a browser may send nothing within a request.
	idleTimeout = time.Minute
)

// Files receives the files that web UI users upload. Its errors are shown to the user.
type Files interface {
	// Missing reserves disk space for the given files, and returns the files that the user still has to send.
	Missing(context.Context, []*pb.FilePart) ([]*pb.FilePart, error)
	// Send stores the chunks that next returns until io.EOF.
	Send(ctx context.Context, next func() (*pb.FileChunk, error)) error
}

// MissingFiles is the error that Cluster.Submit returns if the job's files are not on the cluster. The browser then
// uploads them and submits the job again.
type MissingFiles struct {
	Message string
	// Paths lists the paths that the job file refers to. It is set if the job was submitted with an empty list of
	// uploaded files.
	Paths []string
}

func (m *MissingFiles) Error() string { return m.Message }

// listing is the part of a request that lists the uploaded files.
type listing struct {
	Upload []blobstore.Entry `json:"upload"`
	// List is used instead of Upload if the list is too large for a request. It refers to an uploaded file that
	// contains the list as JSON.
	List *blobstore.File `json:"upload_list"`
}

// message converts the list of uploaded files to a pb.Upload. It returns nil if the request has no upload.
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

// missing responds with the hash of each file that still has to be sent, and the number of its bytes that have already
// arrived.
func (s *server) missing(w http.ResponseWriter, r *http.Request) {
	var files []blobstore.File
	if err := json.NewDecoder(bodyOf(w, r, maxListing)).Decode(&files); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the list of files in the request: %w", err))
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

// receive streams the file content in a multipart request into the blob store.
func (s *server) receive(w http.ResponseWriter, r *http.Request) {
	r.Body = bodyOf(w, r, maxBatch)
	form, err := r.MultipartReader()
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the uploaded files: %w", err))
		return
	}

	b := batch{form: form}
	if err := s.conf.Files.Send(r.Context(), b.next); err != nil {
		// Drain the request, because browsers read no response before they have sent it all.
		_, _ = io.Copy(io.Discard, r.Body)
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}
	answer(w, struct{}{})
}

// batch reads the chunks of uploaded files from one multipart request. Each form field is named SHA256:SIZE:FROM:TO,
// and holds the bytes FROM to TO-1 of the file with that hash and size.
type batch struct {
	form  *multipart.Reader
	field *multipart.Part

	hash           []byte
	size, from, to int64 // the file's size, and the range of the current field that is still unread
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
	if err == io.EOF { // Compare with ==, because the error for a truncated form wraps io.EOF.
		return io.EOF
	}
	if err != nil {
		return brokenOff(err)
	}

	name := b.field.FormName()
	_, err = fmt.Sscanf(name, "%x:%d:%d:%d\n", &b.hash, &b.size, &b.from, &b.to)
	if err != nil || len(b.hash) != sha256.Size || b.from < 0 || b.from > b.to || b.to > b.size {
		return fmt.Errorf("cannot read the upload: the form field name %.200q is invalid. It must have the form SHA256:SIZE:FROM:TO "+
			"(the file's hash and size, and the byte range being sent)", name)
	}
	return nil
}

// brokenOff returns the error for an interrupted upload. It deliberately does not wrap the cause, which may be io.EOF
// and would then look like the normal end.
func brokenOff(cause error) error {
	return errors.New("the upload was interrupted: " + cause.Error())
}

// bodyOf returns a reader for the body of a request. Reading fails after limit bytes, or if nothing arrives for
// idleTimeout.
func bodyOf(w http.ResponseWriter, r *http.Request, limit int64) io.ReadCloser {
	return http.MaxBytesReader(w, deadlineBody{r.Body, http.NewResponseController(w)}, limit)
}

type deadlineBody struct {
	io.ReadCloser
	conn *http.ResponseController
}

// Read extends the connection's read deadline before each read. net/http clears the deadline at the end of the body.
func (b deadlineBody) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(time.Now().Add(idleTimeout)) // If the connection is closed, the Read below fails too.
	return b.ReadCloser.Read(p)
}
