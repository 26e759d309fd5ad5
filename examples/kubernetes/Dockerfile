# In the root of the repository: docker build -f examples/kubernetes/Dockerfile .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -C examples -o /out/store ./kubernetes
RUN CGO_ENABLED=0 go build -o /out/kvctl ./cmd/kvctl

FROM scratch
COPY --from=build /out/ /
USER 65532:65532
ENTRYPOINT ["/store"]
