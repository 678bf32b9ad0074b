package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
)

const storeHelp = `An S3-compatible store needs AWS_ENDPOINT_URL, and AWS_ACCESS_KEY_ID with
AWS_SECRET_ACCESS_KEY or ~/.aws/credentials. See docs/object-storage.md.`

func addStoreFlags(cmd *cobra.Command, o *s3.Options) {
	cmd.Flags().StringVar(&o.Endpoint, "s3-endpoint", "",
		"object store endpoint `URL` (default: $AWS_ENDPOINT_URL)")
	cmd.Flags().BoolVar(&o.CloudRole, "s3-cloud-role", false,
		"use the pod or instance role; may query the cloud metadata service")
	cmd.Flags().BoolVar(&o.VirtualHosted, "s3-virtual-hosted", false,
		"use virtual-hosted addressing: BUCKET.HOST instead of HOST/BUCKET")
}

// refuseFlags returns an error with the reason if one of the flags is given.
func refuseFlags(given func(flag string) bool, reason string, flags ...string) error {
	for _, flag := range flags {
		if given(flag) {
			return fmt.Errorf("--%s %s", flag, reason)
		}
	}
	return nil
}

// uploadFlags are the flags of 'zebu backup' for object storage.
type uploadFlags struct {
	backups.Upload
	url     string
	options s3.Options
}

func (f *uploadFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.url, "upload", "", "copy the backups to this `URL`: s3://BUCKET/PREFIX")
	flags.DurationVar(&f.Interval, "upload-every", 10*time.Second,
		"with --follow: interval between transaction uploads")
	flags.StringArrayVar(&f.options.Recipients, "encrypt-to", nil,
		"encrypt uploads to this age public `KEY`; repeatable")
	flags.StringVar(&f.MetricsAddr, "metrics", "",
		"with --follow: expose the time of the newest backup to Prometheus at `HOST:PORT`")
	addStoreFlags(cmd, &f.options)
}

// parse sets f.Store if the job uploads.
func (f *uploadFlags) parse(job *backup.Job, given func(flag string) bool) (err error) {
	switch {
	case given("metrics") && !job.Follow:
		return errors.New("--metrics needs --follow")
	case !given("upload"):
		return refuseFlags(given, "needs --upload",
			"upload-every", "encrypt-to", "s3-endpoint", "s3-cloud-role", "s3-virtual-hosted")
	case !job.Follow:
		err = refuseFlags(given, "needs --follow", "upload-every")
	case f.Interval < time.Second:
		err = errors.New("--upload-every: expected 1s or more")
	case job.Keep == 1:
		err = errors.New("--keep 1 would remove the end of a log before its upload: use 2 or more")
	}
	if err == nil {
		f.Store, err = s3.Open(f.url, f.options)
	}
	return err
}
