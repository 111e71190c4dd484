package coordinator

import (
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// rpcPolicy tells the interceptors who may call an RPC, which coordinator handles it, and what is logged.
type rpcPolicy struct {
	// role is the minimum role of a caller. Every entry must set it, because its zero value admits all users.
	role secure.Role
	// workers also admits workers that joined with a token, whose role ranks below all others.
	workers bool
	// forward means that the leader must handle the RPC. Followers retry such an RPC, so it must be safe to repeat.
	forward bool
	// readOnly marks an RPC for the leader that leaves the replicated state unchanged. A leader that cannot write to
	// its disk still handles it.
	readOnly bool
	// stateless marks an RPC that needs neither the disk nor the replicated state, and so works while the disk hangs.
	stateless bool
	// audit lists the fields of the request or response that go into the log of changes. Other fields may hold secrets,
	// such as a token's hash or the URLs in a job file. If audit is nil, the RPC is not logged. If it is an empty list,
	// the RPC is logged without fields.
	audit fieldNames
}

type fieldNames []protoreflect.Name

// rpcPolicies holds the policy of every RPC, by its full method name. [gate.allow] denies an RPC that is missing here,
// whatever the caller's role.
var rpcPolicies = map[string]rpcPolicy{
	// Jobs and hyperparameter searches.
	pb.Jobs_Cancel_FullMethodName:      {role: secure.Submit, forward: true, audit: fieldNames{"job_id"}},
	pb.Jobs_Download_FullMethodName:    {role: secure.View, forward: true, readOnly: true},
	pb.Jobs_Get_FullMethodName:         {role: secure.View, forward: true, readOnly: true},
	pb.Jobs_List_FullMethodName:        {role: secure.View, forward: true, readOnly: true},
	pb.Jobs_Logs_FullMethodName:        {role: secure.View, forward: true, readOnly: true},
	pb.Jobs_Nodes_FullMethodName:       {role: secure.View, forward: true, readOnly: true},
	pb.Jobs_Resume_FullMethodName:      {role: secure.Submit, forward: true, audit: fieldNames{"job_id"}},
	pb.Jobs_Submit_FullMethodName:      {role: secure.Submit, forward: true, audit: fieldNames{"job_id", "file_name", "attached"}},
	pb.Jobs_Watch_FullMethodName:       {role: secure.View, forward: true, readOnly: true},
	pb.History_Delete_FullMethodName:   {role: secure.Submit, forward: true, audit: fieldNames{"job_id"}},
	pb.History_Describe_FullMethodName: {role: secure.View, forward: true, readOnly: true},
	pb.History_Trace_FullMethodName:    {role: secure.View, forward: true},
	pb.RunFiles_Runs_FullMethodName:    {role: secure.View, forward: true, readOnly: true},
	pb.Searches_Cancel_FullMethodName:  {role: secure.Submit, forward: true, audit: fieldNames{"search_id"}},
	pb.Searches_Get_FullMethodName:     {role: secure.View, forward: true, readOnly: true},
	pb.Searches_List_FullMethodName:    {role: secure.View, forward: true, readOnly: true},
	pb.Searches_Submit_FullMethodName:  {role: secure.Submit, forward: true, audit: fieldNames{"search_id"}},
	pb.Searches_Watch_FullMethodName:   {role: secure.View, forward: true, readOnly: true},
	pb.Planning_Survey_FullMethodName:  {role: secure.Submit, forward: true},

	// Submissions that are in progress, and clients that accompany a running job.
	pb.Submissions_Progress_FullMethodName: {role: secure.Submit, forward: true, readOnly: true},
	pb.Pending_Announce_FullMethodName:     {role: secure.Submit, forward: true},
	pb.Pending_List_FullMethodName:         {role: secure.View, forward: true, readOnly: true},
	pb.Pending_Withdraw_FullMethodName:     {role: secure.Submit, forward: true},
	pb.Uploads_CheckRoom_FullMethodName:    {role: secure.Submit, forward: true},
	pb.Uploads_Describe_FullMethodName:     {role: secure.Submit, forward: true},
	pb.Calls_Collect_FullMethodName:        {role: secure.Submit, forward: true},
	pb.Feed_Append_FullMethodName:          {role: secure.Submit, forward: true},
	pb.Feed_Await_FullMethodName:           {role: secure.Machine, workers: true, forward: true},
	pb.Feed_Poll_FullMethodName:            {role: secure.Submit, forward: true},
	pb.Feed_Read_FullMethodName:            {role: secure.Machine, workers: true, forward: true},
	pb.Supervision_Poll_FullMethodName:     {role: secure.Submit, forward: true},
	pb.Supervision_Weights_FullMethodName:  {role: secure.Submit, forward: true},

	// Datasets, files and models.
	pb.DataSets_Add_FullMethodName:    {role: secure.Submit, forward: true, audit: fieldNames{"name", "version", "labels"}},
	pb.DataSets_List_FullMethodName:   {role: secure.View, forward: true, readOnly: true},
	pb.DataSets_Remove_FullMethodName: {role: secure.Submit, forward: true, audit: fieldNames{"name", "version", "labels"}},
	pb.Files_Fetch_FullMethodName:     {role: secure.Machine, workers: true},
	pb.Files_Missing_FullMethodName:   {role: secure.Submit, workers: true},
	pb.Files_Send_FullMethodName:      {role: secure.Submit, workers: true},
	// Administrators call Commit to restore the models of a backup.
	pb.Storage_Commit_FullMethodName:        {role: secure.Admin, workers: true, forward: true},
	pb.Storage_MakeRoom_FullMethodName:      {role: secure.Machine, workers: true, forward: true},
	pb.Storage_Replicate_FullMethodName:     {role: secure.Machine},
	pb.StoredModels_Download_FullMethodName: {role: secure.Machine},
	pb.Senders_NotSentBy_FullMethodName:     {role: secure.Machine},
	pb.KeptShards_Remake_FullMethodName:     {role: secure.Machine, workers: true},
	pb.Mirror_Copy_FullMethodName:           {role: secure.Machine},

	// Administration.
	pb.Group_Add_FullMethodName:    {role: secure.Admin, forward: true, audit: fieldNames{"id", "address"}},
	pb.Group_Backup_FullMethodName: {role: secure.Admin, forward: true, readOnly: true},
	// The Limit handler itself rejects changes by users who are not administrators.
	pb.Group_Limit_FullMethodName:       {role: secure.View, forward: true, audit: fieldNames{"user", "workers", "jobs", "priority", "remove"}},
	pb.Group_Remove_FullMethodName:      {role: secure.Admin, forward: true, audit: fieldNames{"id", "address"}},
	pb.Group_Restore_FullMethodName:     {role: secure.Admin, forward: true, audit: fieldNames{}},
	pb.Group_State_FullMethodName:       {role: secure.Machine},
	pb.Maintenance_Drain_FullMethodName: {role: secure.Admin, forward: true, audit: fieldNames{"worker_ids", "undo"}},
	pb.Recovery_Report_FullMethodName:   {role: secure.Admin, forward: true, readOnly: true},
	// The NodeLog handler itself forwards the request to the leader if it asks for the log of a worker.
	pb.NodeLogs_NodeLog_FullMethodName: {role: secure.Admin, readOnly: true},

	// Certificates and tokens.
	pb.Certificates_ListRevocations_FullMethodName: {role: secure.Admin, forward: true, readOnly: true},
	pb.Certificates_Revoke_FullMethodName:          {role: secure.Admin, forward: true, audit: fieldNames{"name", "keep_serial", "token_ids"}},
	pb.Identities_ListIdentities_FullMethodName:    {role: secure.Admin, forward: true, readOnly: true},
	pb.Identities_RecordIdentity_FullMethodName:    {role: secure.Machine, forward: true},
	pb.Renewal_Renew_FullMethodName:                {role: secure.View, workers: true, audit: fieldNames{}},
	pb.Tokens_Create_FullMethodName:                {role: secure.Admin, forward: true, audit: fieldNames{"id", "role", "user", "valid_seconds"}},
	pb.Tokens_List_FullMethodName:                  {role: secure.Admin, forward: true, readOnly: true},
	pb.Tokens_Revoke_FullMethodName:                {role: secure.Admin, forward: true, audit: fieldNames{"id", "role", "user", "valid_seconds"}},
	// A client without a certificate calls Join on a separate server, which checks its token instead of a role.
	pb.Admission_Join_FullMethodName: {role: secure.Machine, forward: true},

	// The connections of workers.
	pb.Sessions_Connect_FullMethodName: {role: secure.Machine, workers: true},
	pb.Tunnels_Answer_FullMethodName:   {role: secure.Machine, workers: true, stateless: true},
	pb.Tunnels_Identify_FullMethodName: {role: secure.Machine, workers: true, stateless: true},
	pb.Tunnels_Open_FullMethodName:     {role: secure.Machine, workers: true, stateless: true},

	// Only workers serve these RPCs, so a coordinator answers them with Unimplemented.
	pb.Peer_FetchModel_FullMethodName:       {role: secure.Machine},
	pb.Peer_FetchState_FullMethodName:       {role: secure.Machine},
	pb.Peer_Ring_FullMethodName:             {role: secure.Machine},
	pb.Inspection_Examine_FullMethodName:    {role: secure.Machine},
	pb.Inspection_Trace_FullMethodName:      {role: secure.Machine},
	pb.Conversion_Unfinished_FullMethodName: {role: secure.Machine},
	pb.Encoding_Encode_FullMethodName:       {role: secure.Machine},
	pb.Links_Probe_FullMethodName:           {role: secure.Machine},
	pb.LinkMeter_Measure_FullMethodName:     {role: secure.Machine},

	// The standard services of gRPC.
	grpc_health_v1.Health_Check_FullMethodName:                                   {role: secure.View, workers: true, stateless: true},
	grpc_health_v1.Health_List_FullMethodName:                                    {role: secure.View, workers: true, stateless: true},
	grpc_health_v1.Health_Watch_FullMethodName:                                   {role: secure.View, workers: true, stateless: true},
	grpc_reflection_v1.ServerReflection_ServerReflectionInfo_FullMethodName:      {role: secure.View, stateless: true},
	grpc_reflection_v1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: {role: secure.View, stateless: true},
}
