// Package backup tests series of backups on real S3 servers, behind a proxy that fails on command. With -short it uses
// only versitygw. TestCosts compares backups with restic; make bench-backup runs it.
package backup
