package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// credentialsWait bounds the first request for keys. Outside a cloud, the address of a machine's
// role may be silent.
const credentialsWait = 10 * time.Second

// findCredentials fails if the provider that the settings name has no keys. The library's chain
// would drop that error, and go on as another identity or without a signature.
func findCredentials() (*credentials.Credentials, error) {
	provider, problem := chooseProvider()
	creds := credentials.New(provider)
	ctx, cancel := context.WithTimeout(context.Background(), credentialsWait)
	defer cancel()
	found, err := creds.GetWithContext(&credentials.CredContext{Context: ctx})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", problem, err)
	}
	if found.AccessKeyID == "" || found.SecretAccessKey == "" {
		return nil, errors.New(problem)
	}
	if found.Expiration.IsZero() { // the library would fetch such keys anew for each request
		return credentials.NewStaticV4(found.AccessKeyID, found.SecretAccessKey,
			found.SessionToken), nil
	}
	return creds, nil
}

// chooseProvider returns the one source of keys that the settings name, and what to say if it
// fails.
func chooseProvider() (_ credentials.Provider, problem string) {
	const halfSet = "no credentials for S3: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY"} {
		if os.Getenv(name) != "" {
			return &credentials.EnvAWS{}, halfSet
		}
	}
	if name := os.Getenv("AWS_PROFILE"); name != "" || hasDefaultIdentity() {
		return &credentials.FileAWSCredentials{}, fmt.Sprintf("the AWS profile %q gives no keys "+
			"(if it assumes a role, set the variables that `aws configure export-credentials "+
			"--format env` prints)", cmp.Or(name, "default"))
	}
	return &credentials.IAM{}, "no credentials for S3 were found; set AWS_ACCESS_KEY_ID and " +
		"AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the pod or the machine a role"
}

// hasDefaultIdentity reports whether the default profile says who signs. On a machine with a role,
// it often has only a region. A file that cannot be read counts, so that its error is reported.
func hasDefaultIdentity() bool {
	home, _ := os.UserHomeDir() // without one, only the variables name files
	files, err := ini.LooseLoad(
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), filepath.Join(home, ".aws", "config")),
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")))
	if err != nil {
		return true
	}
	keys := slices.Concat(files.Section("default").KeyStrings(),
		files.Section("profile default").KeyStrings())
	return slices.ContainsFunc(keys, func(key string) bool {
		return key == "role_arn" || key == "credential_process" ||
			strings.HasPrefix(key, "aws_") || strings.HasPrefix(key, "sso_")
	})
}
