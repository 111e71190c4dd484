package jobjson

import (
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Nodes is the JSON form of a cluster's coordinators and workers.
type Nodes struct {
	Coordinators []Coordinator `json:"coordinators"`
	Workers      []Worker      `json:"workers"`
	// ClusterID is empty for releases before 0.6.
	ClusterID string `json:"cluster_id,omitempty"`
	// JobsWithoutModel lists the succeeded jobs whose model is lost, because no coordinator has an intact copy.
	JobsWithoutModel []string `json:"jobs_without_model,omitempty"`
	// Upgrade is nil unless the nodes have different releases.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
}

// Coordinator is the JSON form of a coordinator's status.
type Coordinator struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Leader  bool   `json:"leader"`
	Alive   bool   `json:"alive"`
	// CertificateEnds is when the coordinator's certificate expires, if it has one.
	CertificateEnds *time.Time `json:"certificate_ends,omitempty"`
	// Trouble explains why a coordinator that responds does not take part in the Raft group. It is "" for a healthy
	// coordinator.
	Trouble string `json:"trouble,omitempty"`
	Version string `json:"version,omitempty"`
	Disk    *Disk  `json:"disk,omitempty"`
	// StoreAvailable is the free capacity of the coordinator's blob store, in bytes.
	StoreAvailable int64 `json:"store_available_bytes"`
	// Backlog describes the files that the coordinator still has to copy from its peers. It is nil if there are none.
	Backlog *Backlog `json:"backlog,omitempty"`
}

// Backlog is the JSON form of a pb.Backlog: the files that a coordinator still has to copy from its peers.
type Backlog struct {
	Files   int64    `json:"files"`
	Bytes   int64    `json:"bytes"`
	Names   []string `json:"names"`
	Problem string   `json:"problem,omitempty"`
}

// Worker is the JSON form of a worker's status.
type Worker struct {
	ID       string     `json:"id"`
	Address  string     `json:"address"`
	Alive    bool       `json:"alive"`
	Faulty   bool       `json:"faulty,omitempty"`
	Job      string     `json:"job,omitempty"`
	ISA      string     `json:"isa"`
	Threads  int32      `json:"threads"`
	Version  string     `json:"version"`
	LastSeen *time.Time `json:"last_seen,omitempty"`
	// CertificateEnds is when the worker's certificate expires, if it has one.
	CertificateEnds *time.Time `json:"certificate_ends,omitempty"`
	Lanes           []int32    `json:"lanes,omitempty"`
	MemoryLimit     int64      `json:"memory_limit_bytes,omitempty"`
	Load            *Load      `json:"load,omitempty"`
	// Unreachable, if not empty, explains why other nodes cannot connect to the worker's address. The worker then
	// trains only over connections that it opens itself.
	Unreachable string   `json:"unreachable,omitempty"`
	Disk        *Disk    `json:"disk,omitempty"`
	Labels      []string `json:"labels,omitempty"`
	// Drained is true if the worker has been taken out of service. Draining is true while it still has a job or the
	// only copy of a checkpoint.
	Drained  bool `json:"drained,omitempty"`
	Draining bool `json:"draining,omitempty"`
	Revoked  bool `json:"revoked,omitempty"`
	// Incompatible explains why the leader rejects the worker's version.
	Incompatible string `json:"incompatible,omitempty"`
	// Stopped is true if the worker is down because it was shut down deliberately.
	Stopped bool `json:"stopped,omitempty"`
	// Machine is the same for all workers on one machine, and CPUs lists the logical CPUs that the worker may use there.
	Machine string  `json:"machine,omitempty"`
	CPUs    []int32 `json:"cpus,omitempty"`
}

// Load describes a worker's current activity. Times and rates are averaged over its most recent steps.
type Load struct {
	RecordsPerSecond float64 `json:"records_per_second"`
	MemoryBytes      int64   `json:"memory_bytes"`
	// StepSeconds holds the seconds that a training step spends in each phase, such as data, forward, backward and
	// waiting.
	StepSeconds map[string]float64 `json:"step_seconds,omitempty"`
	// RingBytesPerSecond is the rate at which the worker sends all-reduce data to the next worker in the ring.
	RingBytesPerSecond float64 `json:"ring_bytes_per_second"`
	// AvailableMemoryBytes is the memory that the worker uses plus the memory that other programs leave free, or 0 if
	// unknown.
	AvailableMemoryBytes int64 `json:"available_memory_bytes,omitempty"`
	// CPUWait is the fraction of the time for which the worker's threads are ready to run but wait for a CPU.
	CPUWait float64 `json:"cpu_wait,omitempty"`
}

// Disk describes the file system of a node's data directory.
type Disk struct {
	FreeBytes  int64 `json:"free_bytes"`
	TotalBytes int64 `json:"total_bytes"`
}

// NodesOf converts the status of a cluster's nodes to its JSON form.
func NodesOf(r *pb.NodesResponse) Nodes {
	v := Nodes{Coordinators: []Coordinator{}, Workers: []Worker{}, ClusterID: r.GetClusterId(), JobsWithoutModel: r.GetJobsWithoutModel(), Upgrade: UpgradeOf(r)}
	for _, c := range r.GetCoordinators() {
		v.Coordinators = append(v.Coordinators, Coordinator{
			c.GetId(), c.GetAddress(), c.GetLeader(), c.GetAlive(), TimeOf(c.GetCertificateEnds()), c.GetTrouble(), c.GetVersion(), diskOf(c.GetDisk()), c.GetStoreAvailableBytes(),
			backlogOf(c.GetBacklog()),
		})
	}
	for _, w := range r.GetWorkers() {
		v.Workers = append(v.Workers, Worker{
			w.GetId(), w.GetAddress(), w.GetAlive(), w.GetFaulty(), w.GetJobId(), w.GetIsa(), w.GetThreads(), w.GetVersion(), TimeOf(w.GetLastSeen()), TimeOf(w.GetCertificateEnds()),
			w.GetLanes(), w.GetMemoryLimitBytes(), loadOf(w.GetLoad()), w.GetUnreachable(), diskOf(w.GetLoad().GetDisk()), w.GetLabels(), w.GetDrained(), w.GetDraining(), w.GetRevoked(),
			w.GetIncompatible(), w.GetStopped(), w.GetMachine(), w.GetCpus(),
		})
	}
	return v
}

func backlogOf(b *pb.Backlog) *Backlog {
	if b == nil {
		return nil
	}
	return &Backlog{b.Files, b.Bytes, b.Names, b.Problem}
}

func loadOf(l *pb.Load) *Load {
	if l == nil {
		return nil
	}
	return &Load{l.GetRecordsPerSecond(), l.GetMemoryBytes(), l.GetStepSeconds(), l.GetRingBytesPerSecond(), l.GetAvailableMemoryBytes(), l.GetCpuWait()}
}

func diskOf(d *pb.Disk) *Disk {
	if d.GetTotalBytes() == 0 {
		return nil
	}
	return &Disk{d.GetFreeBytes(), d.GetTotalBytes()}
}
