// SPDX-License-Identifier: MIT
// Uploads a part of a file, in Base64.
import { ApiError, send } from "./api";

export const PART_BYTES = 168 << 10;
const ATTEMPTS = 10;
const PAUSE_MS = 1500;

const base64 = (part: Blob) =>
  new Promise<string>((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve((reader.result as string).replace(/^.*,/, ""));
    reader.onerror = () => reject(new Error("The file has changed, or cannot be read; choose it again"));
    reader.readAsDataURL(part);
  });

/** Repeating a part is harmless. It is repeated if there is no answer, or one with a `transient` code. */
export async function sendPart(path: string, members: object, part: Blob, transient: string[]) {
  const body = { ...members, data: await base64(part) };
  for (let attempt = 1; ; attempt++) {
    try {
      return await send(path, body);
    } catch (error) {
      const mayPass = error instanceof ApiError && (!error.status || transient.includes(error.code ?? ""));
      if (attempt === ATTEMPTS || !mayPass) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}
