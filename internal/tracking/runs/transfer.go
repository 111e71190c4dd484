package runs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file copies runs out of a store: from a coordinator to a client, and into a folder for TensorBoard.

// transferPart is the largest number of bytes in one message of a transfer.
const transferPart = 256 << 10

// Send passes the requested files of the given runs to the callback, in pieces. It skips files that do not exist, as
// those of a run that has only just begun or is being deleted. A run is redacted (see [Run.Redact]) unless seesData
// returns true for its owner.
func (s Store) Send(ids []string, r *pb.RunsRequest, seesData func(owner string) bool, send func(*pb.RunsResponse) error) error {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		// The recorder writes run.json last. Reading it first ensures that the other files are at least as new.
		if err := s.sendRun(id, seesData, send); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := s.sendJob(id, r.GetDetails(), seesData, send); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		var names []string
		if r.GetDetails() {
			names = append(names, epochsFile, stepsFile)
		}
		if r.GetTensorboard() {
			names = append(names, s.eventFiles(id)...)
		}
		for _, name := range names {
			if err := s.sendFile(id, name, send); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// sendRun sends the file run.json of a run, or a redacted version of that file.
func (s Store) sendRun(id string, seesData func(owner string) bool, send func(*pb.RunsResponse) error) error {
	run, err := s.read(id)
	if err != nil {
		return nil // Skip a run that is missing or damaged, as the list of runs does.
	}
	if seesData(run.Job.Owner) {
		return s.sendFile(id, runFile, send)
	}

	run.Redact()
	text, err := json.Marshal(run)
	if err != nil {
		return err
	}
	return sendPieces(id, runFile, bytes.NewReader(text), send)
}

// sendJob sends the job file of a run, or a redacted version of that file. Unless whole is true, it sends only
// the part that a list of runs needs.
func (s Store) sendJob(id string, whole bool, seesData func(owner string) bool, send func(*pb.RunsResponse) error) error {
	text, err := s.JobFor(id, seesData)
	if err != nil {
		return err
	}
	if !whole {
		text = bytes.Join(listedFields(text), nil)
	}
	return sendPieces(id, jobFile, bytes.NewReader(text), send)
}

func (s Store) sendFile(id, name string, send func(*pb.RunsResponse) error) error {
	f, err := atomicfile.Open(s.file(id, name))
	if err != nil {
		return err
	}
	defer f.Close()
	return sendPieces(id, name, f, send)
}

// sendPieces sends the content of a run's file in messages of at most transferPart bytes.
func sendPieces(id, name string, content io.Reader, send func(*pb.RunsResponse) error) error {
	for {
		data, err := io.ReadAll(io.LimitReader(content, transferPart))
		if err == nil {
			err = send(&pb.RunsResponse{RunId: id, Name: name, Data: data})
		}
		if err != nil || len(data) < transferPart {
			return err
		}
	}
}

// Receive appends a piece from [Store.Send] to its file. The store must not have had that file before the transfer.
func (s Store) Receive(m *pb.RunsResponse) error {
	if name := m.GetName(); name != filepath.Base(name) || !filepath.IsLocal(name) {
		return fmt.Errorf("run %q has a file with the invalid name %q", m.GetRunId(), name)
	}
	if err := os.MkdirAll(s.file(m.GetRunId(), ""), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(s.file(m.GetRunId(), m.GetName()), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(m.GetData())
	return errors.Join(err, f.Close())
}

// eventFiles returns the names of the TensorBoard event files that lockstep has written for a run.
func (s Store) eventFiles(id string) (names []string) {
	entries, _ := os.ReadDir(s.file(id, "")) // A missing folder has no event files.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "events.out.tfevents.") && strings.HasSuffix(e.Name(), ".lockstep") {
			names = append(names, e.Name())
		}
	}
	return names
}

// ExportTensorBoard copies the event files of a run to a subfolder of dir that is named after the run. It replaces the
// files of an earlier export, whose steps TensorBoard would otherwise show twice.
func (s Store) ExportTensorBoard(id, dir string) error {
	to, names := Store{Dir: dir}, s.eventFiles(id)
	if len(names) == 0 {
		return fmt.Errorf("run %s has no TensorBoard files", id)
	}
	if _, err := to.read(id); err == nil {
		return fmt.Errorf("cannot export to %s, because it is a folder of runs that already contains this run. Point TensorBoard at it "+
			"directly, or export to another folder", dir)
	}

	r, err := s.read(id)
	if err != nil {
		return err
	}
	folder := r.exportName(func(name string) string { return to.file(name, "") })
	for _, name := range to.eventFiles(folder) {
		if err := os.Remove(to.file(folder, name)); err != nil {
			return err
		}
	}

	receive := func(m *pb.RunsResponse) error {
		m.RunId = folder
		return to.Receive(m)
	}
	for _, name := range names {
		if err := s.sendFile(id, name, receive); err != nil {
			return err
		}
	}
	return writeAll(to.file(folder, ""), map[string]string{submittedFile: r.submitted()})
}
