// Package recovery is the workflow that regains a lost quorum with the least loss of
// data. way.go chooses how.
//
// An interrupted restore or recovery normally just resumes. That is wrong or impossible in
// three cases, which interrupted.go detects:
//   - The old cluster has quorum again. Resuming would lose what clients wrote since the
//     snapshot, so the run is rolled back.
//   - A participant is lost before any new member started. The run needs every participant,
//     so it is rolled back if a majority still has its old data.
//   - A participant is lost after the new cluster reached quorum. Starting over would lose
//     that cluster's writes, so the run finishes without it.
package recovery
