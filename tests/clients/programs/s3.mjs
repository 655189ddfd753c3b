// Tests of s3_sdks_test.py for @aws-sdk/client-s3, lib-storage and s3-request-presigner.
import { randomBytes } from "node:crypto";
import { lookup } from "node:dns";
import { Agent } from "node:http";
import { Readable } from "node:stream";
import { load, run, same } from "./tests.mjs";

const { GetObjectCommand, NoSuchKey, PutObjectCommand, S3 } = load("@aws-sdk/client-s3");
const { Upload } = load("@aws-sdk/lib-storage");
const { getSignedUrl } = load("@aws-sdk/s3-request-presigner");

const Bucket = "files";
const one = { Bucket, Key: "a b/ü+%41=&.txt" };
const connect = () => new S3({ endpoint: process.env.ENDPOINT });
const failure = (promise) => promise.then(() => ({}), (reason) => reason);

// The SDK verifies the checksum of the response.
async function check(client, data) {
  const found = await client.getObject(one);
  same(data.equals(await found.Body.transformToByteArray()), true);
  return found;
}

// Not every resolver knows the names below localhost.
function connectByName() {
  const httpAgent = new Agent({ lookup: (_, ...rest) => lookup("127.0.0.1", ...rest) });
  return new S3({ endpoint: process.env.ENDPOINT.replace("127.0.0.1", "localhost"),
                  requestHandler: { httpAgent } });
}

await run({
  async objects() {
    const client = connectByName();
    const large = randomBytes(5 * 2 ** 20 + 1), small = large.subarray(0, 100000);
    await client.createBucket({ Bucket });
    same(await failure(client.getObject(one)) instanceof NoSuchKey, true);
    for (const ChecksumAlgorithm of ["CRC32", "CRC32C", "SHA1", "SHA256"]) {
      const Body = Readable.from([small.subarray(0, 70000), small.subarray(70000)]);
      await client.putObject({ ...one, Body, ContentLength: small.length, ChecksumAlgorithm });
      const found = await check(client, small);
      same([typeof found[`Checksum${ChecksumAlgorithm}`], found.ContentEncoding],
           ["string", undefined]);
    }
    for (const more of [{}, { ChecksumAlgorithm: "CRC32", ChecksumType: "FULL_OBJECT" }]) {
      await new Upload({ client, params: { ...one, Body: Readable.from([large]), ...more } }).done();
      same((await check(client, large)).ETag.slice(-3), '-2"');
    }
    const put = await getSignedUrl(connect(), new PutObjectCommand({ ...one, Metadata: { a: "b" } }));
    same((await fetch(put, { method: "PUT", body: "by a URL" })).status, 200);
    const response = await fetch(await getSignedUrl(connect(), new GetObjectCommand(one)));
    same([await response.text(), response.headers.get("x-amz-meta-a")], ["by a URL", "b"]);
    const Objects = (await client.listObjectsV2({ Bucket })).Contents.map(({ Key }) => ({ Key }));
    same((await client.deleteObjects({ Bucket, Delete: { Objects } })).Deleted, [{ Key: one.Key }]);
    await client.deleteBucket({ Bucket });
  },

  async lost_responses() {
    const client = connect();
    let attempts = 0;
    client.middlewareStack.add((next) => async (args) => {
      const result = await next(args);
      if (++attempts % 2 === 1) throw Object.assign(new Error("lost"), { code: "ECONNRESET" });
      return result;
    }, { step: "deserialize" });
    await client.createBucket({ Bucket });
    const first = await client.putObject({ ...one, Body: "1", IfNoneMatch: "*" });
    const second = await client.putObject({ ...one, Body: "2", IfMatch: first.ETag });
    same((await failure(connect().putObject({ ...one, Body: "1", IfNoneMatch: "*" }))).name,
         "PreconditionFailed");
    await client.deleteObject({ ...one, IfMatch: second.ETag });
    same(attempts, 8);
  },
});
