/* The formatter must refuse this. expect: clang-format-violations */
int main(void) {
    return 0;
}
