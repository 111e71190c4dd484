package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Uploads inspects the files that web UI users upload, like the gRPC service of the same name. Its errors are shown to
// the user.
type Uploads interface {
	CheckRoom(context.Context, *pb.SubmitRequest) error
	// Describe detects the dataset splits in uploaded files, and generates a job file for them. The error is a
	// *MissingFiles if some files have yet to be uploaded.
	Describe(context.Context, *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error)
}

// checkRoom rejects an upload before it is sent if the cluster lacks the disk space for it. The job file in the request
// may be empty.
func (s *server) checkRoom(w http.ResponseWriter, r *http.Request) {
	var job struct {
		submission
		PackedImages int64 `json:"packed_images"`
	}
	if err := json.NewDecoder(bodyOf(w, r, maxListing)).Decode(&job); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the list of files in the request: %w", err))
		return
	}

	request := &pb.SubmitRequest{RequestId: job.RequestID, JobYaml: []byte(job.File), FileName: "job.yaml", Upload: job.message(), PackedImages: job.PackedImages,
		Detach: job.RequestID != ""}
	if err := s.conf.Uploads.CheckRoom(r.Context(), request); err != nil {
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}
	answer(w, struct{}{})
}

// describe detects the dataset splits in uploaded files. It responds with those splits and with a generated job file.
func (s *server) describe(w http.ResponseWriter, r *http.Request) {
	var asked struct {
		listing
		Target string `json:"target"`
	}
	if err := json.NewDecoder(bodyOf(w, r, maxListing)).Decode(&asked); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the list of files in the request: %w", err))
		return
	}
	found, err := s.conf.Uploads.Describe(r.Context(), &pb.DescribeUploadRequest{Upload: asked.message(), Target: asked.Target})
	if err != nil {
		refuse(w, http.StatusUnprocessableEntity, err)
		return
	}
	found.Notes = notesForJobFile(found.Notes)
	answer(w, found)
}
